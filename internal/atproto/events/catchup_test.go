package events

import (
	"context"
	"testing"
	"time"
)

func TestCatchUp(t *testing.T) {
	h := newFirehose(t, 5, nil)
	main := h.stream.next(t)
	h.want(t, Gap, "")
	a, b := h.acct.commit(6, "a", "A"), h.acct.commit(7, "b", "B")
	done := make(chan error, 1)
	go func() { done <- h.CatchUp(context.Background(), testDID, b.Rev) }()
	second := h.stream.next(t)
	if second.query != "cursor=5" {
		t.Errorf("the second connection has the query %q, want cursor=5", second.query)
	}
	h.sendCommit(t, second, a)
	h.sendCommit(t, second, b)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	h.want(t, Commit, a.Rev)
	h.want(t, Commit, b.Rev)
	// The main connection lags behind, and now receives the same two commits. The subscriber must
	// not get them again, but it must get the next commit as usual.
	h.sendCommit(t, main, a)
	h.sendCommit(t, main, b)
	d := h.acct.commit(8, "d", "D")
	h.sendCommit(t, main, d)
	h.want(t, Commit, d.Rev)

	// CatchUp must also return if the awaited commit arrives on the main connection instead of the
	// second one.
	e := h.acct.commit(9, "e", "E")
	go func() { done <- h.CatchUp(context.Background(), testDID, e.Rev) }()
	h.stream.next(t)
	h.sendCommit(t, main, e)
	if err := <-done; err != nil {
		t.Error(err)
	}
	h.want(t, Commit, e.Rev)

	// CatchUp must fail if its context ends before the awaited revision arrives. If that revision
	// was already processed, CatchUp must succeed immediately.
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := h.CatchUp(ctx, testDID, "3zzzzzzzzzz22"); err == nil {
		t.Error("CatchUp succeeded for a rev that was never sent")
	}
	if err := h.CatchUp(ctx, testDID, e.Rev); err != nil {
		t.Error(err)
	}
}
