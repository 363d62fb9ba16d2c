package testproxy

import "testing"

// AwaitAnswers waits for a request that is in flight. It returns immediately if no request for the
// given method is in flight.
func TestAwaitAnswers(t *testing.T) {
	b, p, client := start(t)
	p.AwaitAnswers(record)
	arrived, release := make(chan struct{}), make(chan struct{})
	p.Set(Fault{Times: 1, Before: func() {
		close(arrived)
		<-release
	}}, record)
	answer := make(chan string)
	go func() {
		got, _ := call(t.Context(), t, client, p, record, "")
		answer <- got
	}()
	<-arrived
	p.AwaitAnswers("other.method")
	go close(release)
	p.AwaitAnswers(record, "other.method")
	if n := b.hits.Load(); n != 1 {
		t.Errorf("%d requests reached the PDS, want 1", n)
	}
	if got := <-answer; got[:3] != "200" {
		t.Errorf("response = %q, want 200", got)
	}
}
