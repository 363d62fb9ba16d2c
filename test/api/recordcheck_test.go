package api

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// recordReads returns the number of requests that have read a record or a commit.
func (e *env) recordReads() (n int) {
	for _, method := range []string{"repo.getRecord", "sync.getRecord", "sync.getLatestCommit", "repo.listRecords"} {
		n += e.proxy.Calls("com.atproto." + method)
	}
	return n
}

func TestWritesOfControllersReadNoRecord(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t), withoutEvents)
	o := e.createAndSync(t, newInfra("web", "ours"))
	const path, owner = infras + "/web", `{"apiVersion":"v1","kind":"Node","name":"n","uid":"u"}`
	before := e.recordReads()

	e.must(t, request{path: path + "/status"})
	o.Finalizers = []string{"example.com/put"}
	e.must(t, request{method: http.MethodPut, path: path, body: o})
	require.Equal(t, http.StatusConflict, e.do(t, request{method: http.MethodPatch, path: path, kind: mergePatch,
		body: `{"metadata":{"resourceVersion":"` + o.ResourceVersion + `","finalizers":["example.com/put"]}}`}).status)
	for _, r := range []request{
		{path: path + "/status", kind: mergePatch, body: `{"status":{"observedGeneration":1}}`},
		{path: path, kind: mergePatch, body: `{"metadata":{"ownerReferences":[` + owner + `]}}`},
		{path: path, kind: jsonPatch, body: `[{"op":"test","path":"/metadata/finalizers/0","value":"example.com/put"},{"op":"remove","path":"/metadata/ownerReferences"}]`},
		{path: path, kind: strategicPatch, body: `{"metadata":{"$deleteFromPrimitiveList/finalizers":["example.com/put"]}}`},
		{path: path + "?fieldManager=other", kind: applyPatch,
			body: "apiVersion: socialweb.computer/v1alpha1\nkind: Infra\nmetadata: {name: web, finalizers: [example.com/apply]}"},
	} {
		r.method = http.MethodPatch
		e.must(t, r)
		require.Equal(t, before, e.recordReads(), "%s", r.body)
	}

	e.must(t, request{method: http.MethodDelete, path: path})
	require.Equal(t, before+1, e.recordReads(), "a deletion begins with one read")
	e.must(t, request{method: http.MethodPatch, path: path, kind: mergePatch, body: `{"metadata":{"finalizers":null}}`})
	require.Equal(t, before+1, e.recordReads())
}

func TestWriteWithoutASwapWarnsDuringAnOutage(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t), withoutEvents)
	e.createAndSync(t, newInfra("web", "ours"))
	label := func(value string) response {
		return e.must(t, request{method: http.MethodPatch, path: infras + "/web", kind: mergePatch, body: `{"metadata":{"labels":{"l":"` + value + `"}}}`})
	}
	e.proxy.Set(testproxy.Fault{Kind: testproxy.Hung})
	require.Contains(t, warningsOf(label("first")), uncheckedWarning)
	reads := e.proxy.Calls("com.atproto.repo.getRecord")
	require.Contains(t, warningsOf(label("second")), uncheckedWarning)
	require.Equal(t, reads, e.proxy.Calls("com.atproto.repo.getRecord"), "the outage is known")

	e.account.put(t, "web", infraRecord("theirs"))
	e.proxy.Clear()
	waitFor(t, "a checked write", func() error {
		return contains(decode[v1alpha1.Infra](t, label("third").body).Spec.Description, "theirs")
	})
	e.awaitRepo(t, v1alpha1.ConditionReachable, metav1.ConditionTrue)
}
