// Package contracttest is a conformance suite for the PDS behavior that this project relies on. It
// runs against any PDS. The reference PDS defines the behavior, and the embedded PDS must match it.
//
// Each case is named for the property that it checks. A failure means either that this project's
// storage layer is unsafe on that PDS, or that the client misinterprets the PDS's responses.
package contracttest

import (
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// Start starts a PDS for the test.
type Start func(t testing.TB, o testpds.Options) *testpds.Server

// testCase checks one property. The cases of a group share a server, so each case must use its own
// records. A case that changes an account's state must also use its own account.
type testCase struct {
	name string
	run  func(t *testing.T, e *env)
}

// group is a set of cases that need the same PDS options.
type group struct {
	name    string
	options testpds.Options
	cases   []testCase
}

// Run runs the suite: contracttest.Run(t, testpds.StartReference).
func Run(t *testing.T, start Start) {
	groups := []group{
		{
			name:    "Repo",
			options: testpds.Options{Accounts: []string{alice, bob, dora, tom, mary, fay}},
			cases:   concat(writeCases, readCases, proofCases, sessionCases, accountCases, streamCases),
		},
		{
			name:    "SmallBuffer",
			options: testpds.Options{MaxBuffer: 5},
			cases:   slowConsumerCases,
		},
		{
			name:    "ShortBackfillAndRateLimits",
			options: testpds.Options{Backfill: time.Millisecond, RateLimits: true},
			cases:   concat(outdatedCursorCases, limitCases), // limitCases run last, because they exhaust the rate limit
		},
	}
	for _, g := range groups {
		t.Run(g.name, func(t *testing.T) {
			e := newEnv(t, start(t, g.options), g.options.Accounts)
			for _, c := range g.cases {
				t.Run(c.name, func(t *testing.T) { c.run(t, e) })
			}
		})
	}
}

func concat(lists ...[]testCase) []testCase {
	var out []testCase
	for _, l := range lists {
		out = append(out, l...)
	}
	return out
}
