// Package testpds starts PDSes for tests: the embedded PDS and the reference PDS from npm. Both are
// returned as a Server, so that the same test can run against either.
package testpds

import "time"

// Options configures a test PDS. With the zero value, the PDS has one account named alice, no rate
// limits and default buffers. Its data is deleted when the test ends.
type Options struct {
	// Accounts lists the accounts to create, by the first label of their handles. The default is
	// alice.
	Accounts []string
	// RateLimits turns the write-point and request limits on.
	RateLimits bool
	// MaxBuffer is how many events a firehose consumer may fall behind. A consumer that exceeds
	// this number gets ConsumerTooSlow. Zero selects the default.
	MaxBuffer int
	// Backfill is how far back a firehose cursor may point before the PDS reports OutdatedCursor.
	// Zero selects the default of 24 hours.
	Backfill time.Duration
	// DataDir is the data directory. If it is empty, the reference PDS uses a temporary directory
	// and the embedded PDS uses memory.
	DataDir string
	// Port is the port to listen on. Zero selects the port that was last used with DataDir, or a
	// free port.
	Port int
	// PLCURL is the URL of another PDS's did:plc directory. That PDS may still be starting. If
	// PLCURL is empty, the new PDS runs its own directory on PLCPort, or on a free port if PLCPort
	// is zero. Both fields apply only to the reference PDS.
	PLCURL  string
	PLCPort int
	// PublicURL is the PDS's URL in the DID documents of its accounts. It defaults to the listening
	// address, and applies only to the reference PDS.
	PublicURL string
	// Entryway puts the reference PDS behind an entryway, which logs users in, as bsky.social does.
	// Such a PDS cannot be restarted.
	Entryway bool
}

// Server is a running PDS on loopback.
type Server struct {
	// URL is the base URL of the PDS, http://localhost:PORT.
	URL string
	// PLCURL is the did:plc directory that lists the accounts. The embedded PDS serves its own
	// directory.
	PLCURL string
	// EntrywayURL is the base URL of the entryway, or empty if there is none.
	EntrywayURL string
	// AdminPassword is the HTTP Basic password of the user "admin", for com.atproto.admin.*.
	AdminPassword string
	// Accounts lists the accounts in the order of Options.Accounts.
	Accounts []Account
	// DataDir contains the PDS's data. Pass it in Options.DataDir to restart the PDS.
	DataDir string
	// Port is the port on which the PDS listens.
	Port int
	// Stop stops the server. It is also called when the test ends. A second call, or a call after
	// Kill, does nothing.
	Stop func()
	// Kill stops the server abruptly, with SIGKILL if it is a separate process.
	Kill func()
}

// Account is an account on a test PDS.
type Account struct {
	// Handle and DID identify the account, and Password logs in to it.
	Handle, DID, Password string
}
