// Package requester fulfills ComputeContracts on the market. It requests bids, awards one,
// configures the guest, and eventually releases the guest.
//
// Two reconcilers share one queue: one for contracts (contract.go), and one for the heartbeats,
// orphans and expired records of accounts (account.go).
//
// [Decide] computes a contract's next status and does no I/O. The records are derived from the
// persisted status ([RecordsOf]). A record is therefore never published before its decision is
// stored, and a lost record can be written again.
//
// Each pass writes the records, observes the bidders, and then writes the next status. The
// requester and the bidder each write their own record before they read the other party's record.
// If both act at the same time, at least one of them therefore sees the other's write.
package requester
