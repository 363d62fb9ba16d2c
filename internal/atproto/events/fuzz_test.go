package events

import (
	"context"
	"testing"
)

// FuzzFrame checks that the Firehose never panics, whatever a frame contains. A subscriber must
// receive only the events of the account to which it subscribed.
func FuzzFrame(f *testing.F) {
	a := newAccount(f)
	f.Add(frame(f, "#commit", a.commit(1, "a", "A")))
	f.Add(frame(f, "#commit", a.commit(2, "a", "")))
	f.Add(errorFrame(f, "FutureCursor"))
	f.Add([]byte("garbage"))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		fh, err := NewFirehose(FirehoseOptions{Stream: Stream{URL: "https://pds.example"}})
		if err != nil {
			t.Fatal(err)
		}
		fh.Subscribe(testDID, func(e Event) {
			if e.DID != testDID && e.Kind != Gap || e.Kind == Commit && e.Rev == "" {
				t.Errorf("got an event of another account, or a commit without a rev: %+v", e)
			}
		})
		_ = fh.receive(context.Background(), b) // an error frame returns an error, which is expected
	})
}
