// Package hosting keeps ManagedDeployments: it has providers run the guests that they ask
// for, and writes down how these are.
//
// What is to be done is decided in package decision. Here it is carried out: reconcile.go
// looks, decides, writes the status that follows, and then tells the provider, under a lease
// that term.go renews while it lasts. Two controllers at once are safe: the later lease has a
// higher fencing token, with which the object and the provider refuse the earlier one.
//
// A lease is a ManagedDeploymentLease, sent to manageddeployments/NAME/lease. It lasts 15 s,
// unless it is renewed. While one lasts others get 409; another host than that of the guests'
// disks gets 403; a renewal that comes too late gets 410. The server refuses a write of the
// status without the last token, the provider any lower one than it has seen. A deletion goes
// the same way: the provider keeps a tombstone, so that a late order to make the guests does
// nothing. Whoever comes after a crash finds the intent in the status, and the guests by their
// identity.
//
// Guests that no ManagedDeployment names are reported, and left alone: orphans.go. A
// deployment that disagrees with its ledger is left unchanged too: decision/ledger.go.
//
// The failures that this survives are numbered: `grep -rn TestF` finds their tests, F1 to F26.
package hosting
