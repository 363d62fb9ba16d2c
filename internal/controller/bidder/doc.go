// Package bidder offers guests on the market. It publishes ComputeOffers, bids on requests, and
// creates a ManagedDeployment for each award.
//
// Three reconcilers share one queue: one for offers (offer.go), one for requests (request.go), and
// one that resyncs a requester after missed events (resync.go).
//
// [Decide] chooses the next action for a request and does no I/O. All durable state is in the
// records and the deployment. Each action writes a single record or the deployment, and the bidder
// can resume after a crash between any two writes. The bidder reads its own records before it reads
// the requester's records. A claim is therefore always persisted before the bidder checks the award
// for the last time and creates the guest.
package bidder
