package budget

import "context"

// Request describes an XRPC request that a Budget must admit.
type Request struct {
	// Method is the NSID of the XRPC method.
	Method string
	// Account is the DID for which the request is made, and Tenant optionally names the tenant that
	// uses the account. They determine the request's flow in the fair queue.
	Account, Tenant string
	// Prerequisite is true if other requests of the account depend on this one.
	Prerequisite bool
	// Write is true if the request changes the account's repository, which costs write points.
	Write bool
}

type housekeepingKey struct{}

// Housekeeping returns a context that marks requests as background work, such as polling or
// checking idle repositories. All housekeeping requests to a host share one flow in the fair queue.
// They therefore cannot starve other requests, even if many accounts are polled.
func Housekeeping(ctx context.Context) context.Context {
	return context.WithValue(ctx, housekeepingKey{}, true)
}

// flow returns the name of the request's flow. The name is "" for housekeeping. Any other request
// belongs to its tenant's flow. A request without a tenant belongs to its account's flow.
//
// A tenant can add any account, because reading an account requires no credentials. All accounts of
// a tenant therefore share one flow. Otherwise a tenant could get more turns by adding accounts.
func (r Request) flow(ctx context.Context) string {
	if ctx.Value(housekeepingKey{}) != nil {
		return ""
	}
	if r.Tenant != "" {
		return "tenant " + r.Tenant
	}
	return "account " + r.Account
}

// line returns the request's class within its flow.
func (r Request) line() queueClass {
	if r.Prerequisite {
		return prerequisite
	}
	return bulk
}
