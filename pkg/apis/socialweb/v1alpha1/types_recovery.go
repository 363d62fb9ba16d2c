package v1alpha1

// AwardSubject identifies the contract for which a guest was requested.
type AwardSubject struct {
	// record is the at-uri of the deployment's record. It is empty for a private deployment.
	// +optional
	Record string `json:"record,omitempty"`
	// contract is the name of the contract. For a private deployment, it is an opaque digest
	// instead.
	// +required
	Contract string `json:"contract"`
	// rev is the revision of the repository at which the record was read.
	// +optional
	Rev string `json:"rev,omitempty"`
}

// ExecutorClaim is the content of an account's computer.socialweb.market.executor record.
type ExecutorClaim struct {
	// holder is the UID of the executor's AtprotoRepo, or "external" if other software runs
	// the account's deployments. It is empty if the last executor gave up its claim.
	// +optional
	Holder string `json:"holder,omitempty"`
	// generation increases each time the claim is written.
	// +optional
	Generation int64 `json:"generation,omitempty"`
	// takenOverAt is when the executor took over the account, in RFC 3339 format. The executor
	// sends heartbeats for all guests that were requested up to that time.
	// +optional
	TakenOverAt string `json:"takenOverAt,omitempty"`
}
