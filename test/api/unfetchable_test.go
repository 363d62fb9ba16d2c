package api

import (
	"fmt"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// In this test, the PDS announces a commit, but the server cannot fetch the commit's records. A
// consistent read must fail instead of returning the old state. Cached reads still succeed. The
// objects show the new state once the server can fetch the records.
func TestCommitThatCannotBeFetched(t *testing.T) {
	t.Parallel()
	contents := []string{
		"com.atproto.repo.getRecord", "com.atproto.repo.listRecords", "com.atproto.sync.getRecord", "com.atproto.sync.getBlocks",
	}
	for _, kind := range []testproxy.Kind{testproxy.Status500, testproxy.Truncated, testproxy.AlteredRecord, testproxy.Garbage} {
		t.Run(kind.String(), func(t *testing.T) {
			t.Parallel()
			e := newEnv(t, onEmbedded(t))
			e.create(t, newInfra("a", "old"))
			e.create(t, newInfra("gone", "old"))
			e.awaitCached(t, "a", "gone")
			e.setStreams(t, v1alpha1.EventSourceFirehose, testproxy.StreamStalled)
			// Start the fault before editing the records. The server reads the repository in the
			// background after a stream connects. If the fault started later, that read could fetch
			// the edits.
			e.proxy.Set(testproxy.Fault{Kind: kind}, contents...)
			e.proxy.AwaitAnswers(contents...)
			e.account.put(t, "a", infraRecord("new"))
			e.account.put(t, "b", infraRecord("new"))
			e.account.remove(t, "gone")
			for _, path := range []string{infras + "/a", infras + "/b", infras} {
				a := e.do(t, request{path: path})
				if a.status != unavailable || strings.Contains(a.body, "old") {
					t.Errorf("%s: got %d %s, want 503 without the old state", path, a.status, a.body)
				}
				if err := contains(a.failure.Message, e.account.DID); err != nil {
					t.Error(err)
				}
			}
			if a := e.do(t, request{path: infras + "/gone"}); a.status != unavailable && kind != testproxy.AlteredRecord {
				t.Errorf("GET of a deleted record whose deletion cannot be verified: got %d %s, want 503", a.status, a.body)
			}
			for _, path := range []string{infras + "/a?resourceVersion=0", infras + "?resourceVersion=0"} {
				if a := e.do(t, request{path: path}); a.status != succeeded || !strings.Contains(a.body, "old") {
					t.Errorf("%s: got %d %s, want 200 with the old state", path, a.status, a.body)
				}
			}
			e.proxy.Clear()
			if got := fmt.Sprint(keys(e.objects(t))); got != "[a b]" {
				t.Errorf("objects after the fault = %s, want [a b]", got)
			}
			if got := e.infra(t, "a"); got.Spec.Description != "new" {
				t.Errorf("description after the fault = %q, want new", got.Spec.Description)
			}
		})
	}
}
