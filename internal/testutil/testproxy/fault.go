package testproxy

import "time"

// Kind is the type of a fault.
type Kind int

const (
	// None forwards the request.
	None Kind = iota
	// Refused resets the request's connection. If this fault is set for all methods, the proxy also
	// stops listening and resets every open connection.
	Refused
	// Hung accepts the request, but neither forwards it nor responds. The request ends when the
	// client times out or the fault is cleared.
	Hung
	// Slow forwards the request after Fault.Delay.
	Slow
	// Status500 returns 500 InternalServerError without forwarding the request.
	Status500
	// Status429 returns 429 RateLimitExceeded with RateLimit-Reset and Retry-After, without
	// forwarding the request.
	Status429
	// NotFound returns a plain HTTP 404, like a reverse proxy without a backend.
	NotFound
	// Garbage returns HTTP 200 with a body that is neither JSON nor a CAR file.
	Garbage
	// Truncated cuts off the PDS's response in the middle of its body.
	Truncated
	// LostAnswer forwards the request, and then resets the connection instead of responding.
	LostAnswer
	// WrongCID replaces the CIDs in a JSON response, or damages the root of a CAR response.
	WrongCID
	// AlteredRecord modifies the records in the response, so that they no longer match their CIDs.
	AlteredRecord
	// Revoked rejects every token that the proxy saw before the fault was set, as a PDS does after
	// a password change. New sessions work.
	Revoked
	// NoSwap forwards the request without its swapRecord, to simulate a PDS that ignores that
	// field.
	NoSwap
	// LockedOut rejects every login and every request with a token.
	LockedOut
)

var names = map[Kind]string{
	None: "none", Refused: "refused", Hung: "hung", Slow: "slow", Status500: "500", Status429: "429", NotFound: "404",
	Garbage: "garbage", Truncated: "truncated", LostAnswer: "lost answer", WrongCID: "wrong CID",
	AlteredRecord: "altered record", Revoked: "token revoked", NoSwap: "swap ignored",
	LockedOut: "locked out",
}

// String is the fault's name, for the names of tests.
func (k Kind) String() string { return names[k] }

// Fault describes a failure to inject into requests.
type Fault struct {
	// Kind selects the failure.
	Kind Kind
	// Delay is how long Slow delays a request.
	Delay time.Duration
	// Reset is the time until the rate limit ends, as reported by Status429. It defaults to one
	// minute.
	Reset time.Duration
	// Times is the number of requests that the fault affects. If it is zero, the fault lasts until
	// Clear.
	Times int
	// Before, if set, is called before a request is forwarded or rejected. A test can use it to
	// simulate another client that acts while the request is in flight.
	Before func()
}

// StreamMode selects how the proxy handles event streams (com.atproto.sync.subscribeRepos).
type StreamMode int

const (
	// StreamPass forwards events.
	StreamPass StreamMode = iota
	// StreamCut closes the streams and refuses new ones.
	StreamCut
	// StreamStalled keeps the streams open and responds to pings, but forwards no events. The
	// withheld events are delivered when the mode changes.
	StreamStalled
)

// String is the mode's name, for the names of tests.
func (m StreamMode) String() string {
	return map[StreamMode]string{StreamPass: "on", StreamCut: "off", StreamStalled: "stalled"}[m]
}
