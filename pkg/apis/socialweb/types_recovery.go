package socialweb

// AwardSubject identifies the contract for which a guest was requested.
type AwardSubject struct {
	// Record is the at-uri of the deployment's record. It is empty for a private deployment.
	Record string
	// Contract is the name of the contract. For a private deployment, it is an opaque digest
	// instead.
	Contract string
	// Rev is the revision of the repository at which the record was read.
	Rev string
}

// ExecutorClaim is the content of an account's computer.socialweb.market.executor record.
type ExecutorClaim struct {
	// Holder is the UID of the executor's AtprotoRepo, or "external" if other software runs
	// the account's deployments. It is empty if the last executor gave up its claim.
	Holder string
	// Generation increases each time the claim is written.
	Generation int64
	// TakenOverAt is when the executor took over the account, in RFC 3339 format. The executor
	// sends heartbeats for all guests that were requested up to that time.
	TakenOverAt string
}
