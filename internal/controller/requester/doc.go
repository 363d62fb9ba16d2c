// Package requester fulfills ComputeContracts on the market. It requests bids, awards one, configures
// the guest, and eventually releases it.
//
// Two reconcilers share one queue: one for contracts (contract.go), and one for the heartbeats,
// orphans and expired records of accounts (account.go).
//
// [Decide] computes a contract's next status and does no I/O. The records are derived from the
// persisted status ([RecordsOf]), so nothing is published before it is decided, and a lost record can
// be written again.
//
// Each pass writes the records, observes the bidders, and then writes the next status. Requester and
// bidder both write before they read, so at least one of them sees the other's write.
package requester
