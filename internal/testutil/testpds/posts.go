package testpds

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// PostCollection is the collection of Bluesky's posts.
const PostCollection = "app.bsky.feed.post"

// Post adds n posts of a typical size to the account, 200 in each commit.
func (a *Client) Post(t testing.TB, n int) {
	t.Helper()
	for ; n > 0; n -= 200 {
		if err := a.post(t.Context(), min(n, 200), 150); err != nil {
			t.Fatal(err)
		}
	}
}

// KeepPosting simulates a busy, unrelated account. The account's posts add at least bytesPerSecond
// to the firehose of the PDS. Posting ends when stop is called or the test ends.
//
// The account makes four commits a second. A test that takes longer than six minutes therefore
// needs a PDS without rate limits. A failed post is not retried, because a test may stop the PDS.
// The test fails if no post has succeeded.
func (a *Client) KeepPosting(t testing.TB, bytesPerSecond int) (stop func()) {
	t.Helper()
	const perSecond = 4
	if err := a.post(t.Context(), 1, bytesPerSecond/perSecond); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var posting sync.WaitGroup
	posting.Go(func() {
		ticker := time.NewTicker(time.Second / perSecond)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				_ = a.post(ctx, 1, bytesPerSecond/perSecond) // the PDS may be stopped
			}
		}
	})
	stop = func() {
		cancel()
		posting.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// post creates n different posts in one commit. Each contains size bytes of text.
func (a *Client) post(ctx context.Context, n, size int) error {
	writes, now := make([]any, n), time.Now().UTC()
	for i := range writes {
		writes[i] = map[string]any{"$type": "com.atproto.repo.applyWrites#create", "collection": PostCollection, "value": map[string]any{
			"$type": PostCollection, "createdAt": now.Format(time.RFC3339Nano), "text": fmt.Sprint(i, " ", strings.Repeat("x", size)),
		}}
	}
	return a.Procedure(ctx, "com.atproto.repo.applyWrites", map[string]any{"repo": a.DID, "writes": writes, "validate": false}, nil)
}
