// Package bidder offers guests on the market. It publishes ComputeOffers, bids on requests, and
// creates a ManagedDeployment for each award.
//
// Three reconcilers share one queue: one for offers (offer.go), one for requests (request.go), and
// one that resyncs a requester after missed events (resync.go).
//
// [Decide] chooses the next action for a request and does no I/O. All durable state is in the
// records and the deployment. The bidder writes one of these at a time, and can resume after a
// crash between any two writes. It reads its own records before the requester's records, so a claim
// is always persisted before the final check of the award.
package bidder
