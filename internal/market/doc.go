// Package market contains the records, prices and clients that requesters and bidders share.
// docs/reference/market.md describes the protocol.
//
// [Account] accesses an installation's own records through the market subresource of an AtprotoRepo.
// [Network] reads the records of other accounts from their PDSes and verifies the proofs.
package market
