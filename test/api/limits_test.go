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
	for i := range 3 {
		e.create(t, newInfra(fmt.Sprint("web", i), "mine"))
	}
	// One deletion takes more than a third of the request's time, so the server does not risk another.
	e.proxy.Set(testproxy.Fault{Kind: testproxy.Slow, Delay: 5 * time.Second}, "com.atproto.repo.deleteRecord")
	a := e.do(t, request{method: http.MethodDelete, path: infras + "?timeout=14s"})
	e.proxy.Clear()
	require.Equal(t, http.StatusGatewayTimeout, a.status)
	require.Contains(t, a.failure.Message, "repeat it to delete the rest")
	require.Equal(t, "1", a.header.Get("Retry-After"))
	require.NotEmpty(t, decode[v1alpha1.InfraList](t, e.must(t, request{path: infras}).body).Items)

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
	// Only events cause ingests, because each repeated one would count against the account's rate.
	problemOf := func(name, cid string) (problem string, _ error) {
		infra, err := f.cached(t.Context(), name)
		if err != nil || cid != "" && infra.Status.Record.CID != cid {
			return "", fmt.Errorf("%s does not have the record %s: %w", name, cid, err)
		}
		if c := condition(infra, v1alpha1.ConditionRecordValid); c.Status == metav1.ConditionFalse {
			problem = c.Message
		}
		return problem, nil
	}
	put := func(a *account, name string, value record) (problem string) {
		t.Helper()
		cid := a.put(t, name, value)
		waitFor(t, "the ingest", func() (err error) { problem, err = problemOf(name, cid); return err })
		return problem
	}
	long := strings.Repeat("x", 990_000)
	const full = "16 MiB in total"
	for i := range 16 {
		require.Empty(t, put(f.bob, fmt.Sprint("large", i), withNotes("fits", long)))
	}
	require.Contains(t, put(f.bob, "new", withNotes("too much", long)), full)
	require.Contains(t, put(f.bob, "app", withNotes("too much", long)), full)
	require.Equal(t, "theirs", f.infra(t, "app").Spec.Description)
	require.Empty(t, put(f.bob, "small", infraRecord("always fits")))
	require.Empty(t, put(f.account, "mine", withNotes("has no allowance", long)))
	require.Contains(t, put(f.bob, "wide", withNotes("too wide", slices.Repeat([]any{record{}}, 10_000))), "more than 10000 objects")
	require.Contains(t, put(f.bob, "large1", record{"$type": infraCollection, "description": 5}), "description")
	require.Contains(t, put(f.bob, "later", withNotes("the invalid record has freed nothing", long)), full)

	awaitWaiting := func(want int) {
		t.Helper()
		waitFor(t, "a waiting record to take the free space", func() error {
			waiting := slices.DeleteFunc([]string{"app", "new", "later"}, func(name string) bool {
				problem, err := problemOf(name, "")
				return err == nil && problem == ""
			})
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
	f.merge(t, infras+"/large3", `{"spec":{"record":{"deletionPolicy":"Retain"}}}`)
	f.must(t, deletionOf(infras+"/large3"))
	awaitWaiting(0)
}
