package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestLongListsAreRefusedBeforeTheyAreProcessed(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	e.create(t, newInfra("web", "mine"))
	list := func(n int, format string) string {
		items := make([]string, n)
		for i := range items {
			items[i] = fmt.Sprintf(format, i)
		}
		return strings.Join(items, ",")
	}
	const head = `"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra",`
	contracts := `"spec":{"contracts":[` + list(100_000, `{"name":"c%d"}`) + `]}`
	for field, r := range map[string]request{
		"spec.contracts: Too many: 100000": {method: http.MethodPost, path: infras, body: `{` + head + `"metadata":{"name":"x"},` + contracts + `}`},
		"spec.contracts: Too many":         {method: http.MethodPatch, path: infras + "/web", kind: "application/strategic-merge-patch+json", body: `{` + contracts + `}`},
		"metadata.labels: Too many":        {method: http.MethodPatch, path: infras + "/web", kind: mergePatch, body: `{"metadata":{"labels":{` + list(10_000, `"l %d":""`) + `}}}`},
		"metadata.finalizers: Too many": {method: http.MethodPatch, path: infras + "/web?fieldManager=test", kind: applyPatch,
			body: "kind: Infra\nmetadata:\n  finalizers:\n" + strings.Repeat("  - a\n", 2000)},
	} {
		a := e.do(t, r)
		require.Equal(t, http.StatusUnprocessableEntity, a.status, field)
		require.Contains(t, a.failure.Message, field)
	}
	invalid := e.do(t, request{method: http.MethodPost, path: infras, body: `{` + head + `"metadata":{"name":"x","labels":{` + list(1000, `"l %d":""`) + `}}}`})
	require.Len(t, invalid.failure.Details.Causes, 100)
	e.must(t, request{method: http.MethodPatch, path: infras + "/web", kind: mergePatch, body: `{"metadata":{"labels":{` + list(1024, `"l%d":""`) + `}}}`})
	oneMore := e.do(t, request{method: http.MethodPatch, path: infras + "/web", kind: mergePatch, body: `{"metadata":{"labels":{"last":""}}}`})
	require.Contains(t, oneMore.failure.Message, "metadata.labels: Too many: 1025")
}

func TestDeletingACollectionSaysWhenItRunsOutOfTime(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	for i := range 60 {
		e.create(t, newInfra(fmt.Sprint("web", i), "mine"))
	}
	e.proxy.Set(testproxy.Fault{Kind: testproxy.Slow, Delay: 50 * time.Millisecond}, "com.atproto.repo.deleteRecord")
	waitFor(t, "the remedy", func() error { // On a busy machine, the request itself can time out first.
		a := e.do(t, request{method: http.MethodDelete, path: infras + "?timeout=2s"})
		require.Equal(t, http.StatusGatewayTimeout, a.status)
		return contains(a.failure.Message+a.header.Get("Retry-After"), "repeat it to delete the rest1")
	})
	e.proxy.Clear()
	e.must(t, request{method: http.MethodDelete, path: infras})
	require.Empty(t, decode[v1alpha1.InfraList](t, e.must(t, request{path: infras}).body).Items)
}

func TestFollowedAccountHasAnAllowance(t *testing.T) {
	t.Parallel()
	f := newFollowing(t, "")
	withNotes := func(description string, notes any) record {
		r := infraRecord(description)
		r["notes"] = notes
		return r
	}
	problemOf := func(name string) string {
		t.Helper()
		if c := condition(f.infra(t, name), v1alpha1.ConditionRecordValid); c.Status == metav1.ConditionFalse {
			return c.Message
		}
		return ""
	}
	long := strings.Repeat("x", 990_000)
	for i := range 16 {
		f.bob.put(t, fmt.Sprint("large", i), withNotes("fits", long))
		require.Empty(t, problemOf(fmt.Sprint("large", i)))
	}
	f.bob.put(t, "new", withNotes("too much", long))
	require.Contains(t, problemOf("new"), "16 MiB in total")
	f.bob.put(t, "app", withNotes("too much", long))
	require.Contains(t, problemOf("app"), "16 MiB in total")
	require.Equal(t, "theirs", f.infra(t, "app").Spec.Description)

	f.bob.put(t, "small", infraRecord("always fits"))
	require.Empty(t, problemOf("small"))
	f.account.put(t, "mine", withNotes("has no allowance", long))
	require.Empty(t, problemOf("mine"))
	f.bob.put(t, "wide", withNotes("too wide", slices.Repeat([]any{record{}}, 200_000)))
	require.Contains(t, problemOf("wide"), "more than 10000 objects")

	f.bob.put(t, "large1", record{"$type": infraCollection, "description": 5})
	require.Contains(t, problemOf("large1"), "description")
	f.bob.put(t, "later", withNotes("the invalid record has freed nothing", long))
	require.Contains(t, problemOf("later"), "16 MiB in total")

	awaitWaiting := func(want int) {
		t.Helper()
		waitFor(t, "a waiting record to take the free space", func() error {
			waiting := slices.DeleteFunc([]string{"app", "new", "later"}, func(name string) bool { return problemOf(name) == "" })
			if len(waiting) != want {
				return fmt.Errorf("%q are waiting, want %d records", waiting, want)
			}
			return nil
		})
	}
	f.bob.remove(t, "large0")
	awaitWaiting(2)
	f.restart(t, func() { f.bob.put(t, "large2", infraRecord("short")) })
	awaitWaiting(1)
}
