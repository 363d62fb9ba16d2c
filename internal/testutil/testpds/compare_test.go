package testpds

import (
	"testing"
)

// step is one request that is sent to both PDSes.
type step struct {
	name string
	run  func(p *peer) answer
	// loose excludes the text of the error message from the comparison.
	loose bool
}

// TestEmbeddedAnswersAsReference sends the same sequence of requests to the embedded and the
// reference PDS. The status, error name, message, relevant headers and body must be equal, except
// for random values.
func TestEmbeddedAnswersAsReference(t *testing.T) {
	o := Options{Accounts: []string{"alice", "bob"}}
	dev, ref := newPeer(t, StartDev(t, o)), newPeer(t, StartReference(t, o))
	for _, group := range []struct {
		name  string
		steps []step
	}{
		{"sessions", sessionSteps()},
		{"puts", putSteps()},
		{"records", recordContentSteps()},
		{"reads", readSteps()},
		{"deletes", deleteSteps()},
		{"applyWrites", applySteps()},
		{"sync", syncSteps()},
		{"HTTP", httpSteps()},
		{"status", statusSteps()},
	} {
		t.Run(group.name, func(t *testing.T) {
			dev.t, ref.t = t, t
			for _, st := range group.steps {
				got, want := st.run(dev), st.run(ref)
				if g, w := dev.normal(got, st.loose), ref.normal(want, st.loose); g != w {
					t.Errorf("%s:\nembedded:  %s\nreference: %s", st.name, g, w)
				}
			}
		})
	}
}
