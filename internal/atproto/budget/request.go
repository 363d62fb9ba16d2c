package budget

import "context"

// Request is what a Budget minds of a request to its host.
type Request struct {
	// Method is the NSID of the XRPC method.
	Method string
	// Account is the DID whose request it is, and Tenant who uses the account ("": nobody in
	// particular): turns go round among these.
	Account, Tenant string
	// Prerequisite: other requests of the account depend on this one.
	Prerequisite bool
	// Write: it changes the account's repository, and costs it points.
	Write bool
}

type housekeepingKey struct{}

// Housekeeping marks the requests that are made with the context as the server's own, which
// no request of an account waits for: polls, looks at quiet repositories. Of all accounts
// of a host they take turns as if they were one account's, so that they keep nobody
// waiting however many there are.
func Housekeeping(ctx context.Context) context.Context {
	return context.WithValue(ctx, housekeepingKey{}, true)
}

// flow of a request is its tenant, or the account where there is none; "" for the server's
// own. A tenant gets no more turns by naming more accounts: to read one needs no
// credentials.
func (r Request) flow(ctx context.Context) string {
	if ctx.Value(housekeepingKey{}) != nil {
		return ""
	}
	if r.Tenant != "" {
		return "tenant " + r.Tenant
	}
	return "account " + r.Account
}

// line of a request within its flow.
func (r Request) line() queueClass {
	if r.Prerequisite {
		return upkeep
	}
	return bulk
}
