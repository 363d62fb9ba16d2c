package api

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testotlp"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// tracedEnv returns an env whose server exports spans to a collector. The server receives no
// repository events, so it discovers an external edit only while it handles a request.
func tracedEnv(t *testing.T, a *account, perMillion int) (*env, *testotlp.Collector) {
	t.Helper()
	c := newCollector(t)
	e := &env{server: newServerWith(t, a.pds.PLCURL, traced(t, c, perMillion)), account: a, proxy: newProxy(t, rejectTraceHeaders(t, a))}
	e.mount(t, withoutEvents)
	return e, c
}

// rejectTraceHeaders puts an account behind a proxy that fails the test if the PDS receives a
// tracing header.
func rejectTraceHeaders(t *testing.T, a *account) *account {
	t.Helper()
	u, err := url.Parse(a.pds.URL)
	if err != nil {
		t.Fatal(err)
	}
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		for _, h := range []string{"Traceparent", "Tracestate", "Baggage"} {
			if v := r.In.Header.Get(h); v != "" {
				t.Errorf("the PDS received the header %s: %s for %s", h, v, r.In.URL.Path)
			}
		}
		r.SetURL(u)
	}}
	s := httptest.NewServer(proxy)
	t.Cleanup(s.Close)
	front := *a.pds
	front.URL = s.URL
	return &account{Account: a.Account, pds: &front}
}

// comparedSpans contains the name prefixes of the spans that the tests compare: the request, the
// storage steps and the PDS calls.
var comparedSpans = []string{"PATCH ", "repostore.barrier", "repostore.ingest", "repostore.intent", "repostore.put", "repostore.finalize", "repostore.compare", "com.atproto."}

// patchTraced sends a patch with a sampled Traceparent header, as the aggregator does. It waits for
// the request's span and returns the spans of the trace.
func (e *env) patchTraced(t *testing.T, c *testotlp.Collector, name, body string) []*testotlp.Span {
	t.Helper()
	id := make([]byte, 24)
	_, _ = rand.Read(id)
	trace, parent := hex.EncodeToString(id[:16]), hex.EncodeToString(id[16:])
	e.must(t, request{method: http.MethodPatch, path: infras + "/" + name, kind: mergePatch, body: body,
		header: http.Header{"Traceparent": {"00-" + trace + "-" + parent + "-01"}}})
	var spans []*testotlp.Span
	waitFor(t, "the request's span", func() error {
		spans = c.Trace(trace)
		if slices.ContainsFunc(spans, func(s *testotlp.Span) bool { return hex.EncodeToString(s.ParentSpanId) == parent }) {
			return nil
		}
		return fmt.Errorf("%d spans", len(spans))
	})
	return spans
}

// A patch produces a single trace. The trace contains the aggregator's span, the storage steps and
// each PDS call. The server does not send the trace context to the PDS.
func TestTraceOfAPatch(t *testing.T) {
	t.Parallel()
	a := onEmbedded(t)
	e, c := tracedEnv(t, a, 0) // Only requests that are already sampled are traced.
	const patch = "PATCH /apis/socialweb.computer/v1alpha1/infras/{:name}"

	e.createAndSync(t, newInfra("a", "x"))
	got := testotlp.Tree(e.patchTraced(t, c, "a", `{"spec":{"description":"known"}}`), comparedSpans...)
	want := []string{
		patch,
		patch + " > repostore.finalize",
		patch + " > repostore.intent",
		patch + " > repostore.put",
		patch + " > repostore.put > com.atproto.repo.putRecord",
	}
	if !slices.Equal(got, want) {
		t.Errorf("trace\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}

	// Write two records directly at the PDS, so that the server misses both changes. Record "a"
	// already exists, so the server's first conditional write to it fails. Record "b" is new, so
	// patching its object causes a full resync.
	a.put(t, "a", infraRecord("edited elsewhere"))
	got = testotlp.Tree(e.patchTraced(t, c, "a", `{"spec":{"description":"raced"}}`), comparedSpans...)
	want = append(want,
		patch+" > repostore.ingest",
		patch+" > repostore.ingest > com.atproto.sync.getRecord")
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("trace of a lost swap\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	a.put(t, "b", infraRecord("made elsewhere"))
	got = testotlp.Tree(e.patchTraced(t, c, "b", `{"spec":{"description":"new"}}`), comparedSpans...)
	for _, w := range []string{
		patch + " > repostore.barrier > com.atproto.sync.getLatestCommit",
		patch + " > repostore.barrier > repostore.compare > repostore.ingest > com.atproto.sync.getRecord",
		patch + " > repostore.put > com.atproto.repo.putRecord",
		patch + " > repostore.finalize",
	} {
		if !slices.Contains(got, w) {
			t.Errorf("trace of a barrier lacks %s:\n%s", w, strings.Join(got, "\n"))
		}
	}
}

// A kubectl patch produces one trace that contains the write.
func TestTraceOfKubectl(t *testing.T) {
	t.Parallel()
	e, c := tracedEnv(t, onEmbedded(t), 1_000_000)
	e.createAndSync(t, newInfra("a", "x"))
	e.kubectl(t, "patch", "infra", "a", "--type=merge", "-p", `{"spec":{"description":"by kubectl"}}`)
	const patch = "PATCH /apis/socialweb.computer/v1alpha1/infras/{:name}"
	waitFor(t, "the patch's trace", func() error {
		roots := c.Named(patch)
		if len(roots) != 1 {
			return fmt.Errorf("%d spans %s", len(roots), patch)
		}
		got := testotlp.Tree(c.Trace(hex.EncodeToString(roots[0].TraceId)), comparedSpans...)
		return contains(strings.Join(got, "\n"), patch+" > repostore.intent", patch+" > repostore.put > com.atproto.repo.putRecord", patch+" > repostore.finalize")
	})
}

// If a sampling rate is set, background work produces its own traces. Examples are publishing a
// status, and updating an object from its record. No trace contains private fields, secrets or
// record contents.
func TestBackgroundWorkIsTraced(t *testing.T) {
	t.Parallel()
	a := onEmbedded(t)
	e, c := tracedEnv(t, a, 1_000_000)
	obj, words := private("a")
	obj.Spec.Description = "description-word"
	e.create(t, obj)
	e.setPhase(t, "a", v1alpha1.PhaseDeployed)
	a.put(t, "bad", record{"$type": infraCollection, "description": "description-word", "contracts": "contracts-word"})
	e.setRepo(t, func(s *v1alpha1.AtprotoRepoSpec) { s.EventSource, s.JetstreamURL = v1alpha1.EventSourceFirehose, "" })
	waitFor(t, "traces of background work", func() error {
		return contains(c.Text(), "repostore.publish", "repostore.ingest", "com.atproto.repo.putRecord")
	})
	text := c.Text()
	secrets.Lock()
	defer secrets.Unlock()
	for _, w := range append(slices.Clone(secrets.words), append(words, "description-word", "contracts-word")...) {
		// Skip the words in this list, because they legitimately appear in request paths and span
		// names.
		if w != "" && !slices.Contains([]string{"manager-word", "generation", "resourceVersion", "kcp.io", "conditions", "managedFields"}, w) && strings.Contains(text, w) {
			t.Errorf("a trace contains %q", w)
		}
	}
}
