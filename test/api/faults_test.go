package api

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// faultCase describes a PDS fault, and lists the status codes that the server may return during
// that fault.
type faultCase struct {
	fault  testproxy.Fault
	reads  []int // for consistent GETs and LISTs
	writes []int // for writes of a declaration
}

const (
	unavailable = http.StatusServiceUnavailable
	timedOut    = http.StatusGatewayTimeout
	tooMany     = http.StatusTooManyRequests
	succeeded   = http.StatusOK
)

func faultCases() []faultCase {
	only := func(codes ...int) []int { return codes }
	return []faultCase{
		{testproxy.Fault{Kind: testproxy.Refused}, only(unavailable), only(unavailable, timedOut)},
		{testproxy.Fault{Kind: testproxy.Hung}, only(unavailable, timedOut), only(timedOut)},
		{testproxy.Fault{Kind: testproxy.Slow, Delay: 300 * time.Millisecond}, only(succeeded), only(succeeded)},
		{testproxy.Fault{Kind: testproxy.Status500}, only(unavailable), only(timedOut)},
		{testproxy.Fault{Kind: testproxy.Status429, Reset: 3 * time.Second}, only(tooMany), only(tooMany)},
		{testproxy.Fault{Kind: testproxy.NotFound}, only(unavailable), only(unavailable)},
		{testproxy.Fault{Kind: testproxy.Garbage}, only(unavailable), only(timedOut)},
		{testproxy.Fault{Kind: testproxy.Truncated}, only(unavailable), only(timedOut)},
		{testproxy.Fault{Kind: testproxy.LostAnswer}, only(unavailable), only(timedOut)},
		{testproxy.Fault{Kind: testproxy.WrongCID}, only(unavailable, succeeded), only(unavailable, timedOut, succeeded)},
		{testproxy.Fault{Kind: testproxy.AlteredRecord}, only(unavailable, succeeded), only(unavailable, timedOut, succeeded)},
		{testproxy.Fault{Kind: testproxy.Revoked}, only(succeeded), only(succeeded)},
		{testproxy.Fault{Kind: testproxy.LockedOut}, only(succeeded), only(unavailable)},
	}
}

// faultOp is one request that is sent during a fault. Each operation uses its own object.
type faultOp struct {
	name    string
	request request
	allowed func(faultCase) []int
}

func reads(c faultCase) []int { return c.reads }

// missing returns the allowed status codes for a GET of a missing object. The codes include 404 if
// the PDS can still answer reads.
func missing(c faultCase) []int {
	if slices.Contains(c.reads, succeeded) {
		return append(slices.Clone(c.reads), http.StatusNotFound)
	}
	return c.reads
}

func writes(c faultCase) []int {
	if slices.Contains(c.writes, succeeded) {
		return append(slices.Clone(c.writes), http.StatusCreated)
	}
	return c.writes
}

// both returns the allowed status codes for an operation that reads from the PDS and also writes to
// it.
func both(c faultCase) []int { return append(slices.Clone(c.reads), writes(c)...) }

func alwaysSucceeds(faultCase) []int { return []int{succeeded} }

// faultObjects are created, with records, before the fault starts.
var faultObjects = []string{"get", "patch", "label", "status", "delete"}

func faultOps() []faultOp {
	patch := func(name, body string) request {
		return request{method: http.MethodPatch, path: infras + "/" + name, kind: mergePatch, body: body}
	}
	return []faultOp{
		{"GET", request{path: infras + "/get"}, reads},
		{"GET of a missing object", request{path: infras + "/missing"}, missing},
		{"LIST", request{path: infras}, reads},
		{"PATCH of the declaration", patch("patch", `{"spec":{"description":"patched"}}`), writes},
		{"CREATE", request{method: http.MethodPost, path: infras, body: manifest("create", "made")}, both},
		{"DELETE", request{method: http.MethodDelete, path: infras + "/delete"}, both},
		{"PATCH of a label", patch("label", `{"metadata":{"labels":{"l":"set"}}}`), alwaysSucceeds},
		{"PATCH of the status", patch("status/status", `{"status":{"phase":"Degraded"}}`), alwaysSucceeds},
		{"GET from the cache", request{path: infras + "/get?resourceVersion=0"}, alwaysSucceeds},
		{"LIST from the cache", request{path: infras + "?resourceVersion=0"}, alwaysSucceeds},
	}
}

// manifest returns an Infra as a JSON object.
func manifest(name, description string) record {
	return record{
		"apiVersion": v1alpha1.SchemeGroupVersion.String(), "kind": "Infra", "metadata": record{"name": name},
		"spec": record{"description": description, "contracts": []any{record{"name": "web"}}},
	}
}

// During any PDS fault, a request that requires the PDS must get 503, 504 or 429, and never an
// empty result. The response must have a Retry-After header and name the repository's DID. Requests
// that do not require the PDS keep working. After the fault, all requests succeed and the objects
// match the records.
func TestPDSFaults(t *testing.T) {
	t.Parallel()
	// Several cases wait until a write reaches its 15-second deadline. Start all cases now, because
	// t.Parallel would queue them behind every other test.
	var wg sync.WaitGroup
	for _, c := range faultCases() {
		wg.Go(func() { t.Run(c.fault.Kind.String(), c.run) })
	}
	wg.Wait()
}

func (c faultCase) run(t *testing.T) {
	f := &faultRun{env: newEnv(t, onEmbedded(t)), faultCase: c, answers: map[string]int{}}
	for _, name := range faultObjects {
		f.create(t, newInfra(name, "before"))
	}
	f.awaitRepo(t, v1alpha1.ConditionStreaming, "True")
	f.awaitCached(t, faultObjects...)
	w := f.watch(t, infras+"?watch=1&resourceVersion="+f.rv(t))
	f.proxy.Set(c.fault)
	f.sendAll(t)
	w.until(t, "label", func(i *v1alpha1.Infra) bool { return i.Labels["l"] == "set" })
	late := f.watch(t, infras+"?watch=1&resourceVersion=0")
	late.until(t, "status", func(i *v1alpha1.Infra) bool { return i.Status.Phase == v1alpha1.PhaseDegraded })
	waitFor(t, "readyz", func() error { // etcd can be slow while other tests run.
		if a := f.do(t, request{path: "/readyz"}); a.status != succeeded {
			return fmt.Errorf("got %d %s, want 200", a.status, a.body)
		}
		return nil
	})
	f.proxy.Clear()
	f.checkRecovery(t)
}

// checkResponse returns an error if a response is not acceptable during the fault.
func (f *faultRun) checkResponse(op faultOp, a response) error {
	if a.err != nil {
		return a.err
	}
	if allowed := op.allowed(f.faultCase); !slices.Contains(allowed, a.status) {
		return fmt.Errorf("got %d, want one of %v: %s", a.status, allowed, a.body)
	}
	for _, secret := range append(f.proxy.Tokens(), f.account.Password) {
		if strings.Contains(a.body, secret) {
			return fmt.Errorf("the response contains a secret: %s", a.body)
		}
	}
	switch {
	case a.status == succeeded && strings.HasPrefix(op.name, "LIST"):
		for _, n := range []string{"get", "patch", "label", "status"} {
			if err := contains(a.body, `"name":"`+n+`"`); err != nil {
				return err
			}
		}
	case a.status == unavailable || a.status == timedOut || a.status == tooMany:
		if n, err := strconv.Atoi(a.header.Get("Retry-After")); err != nil || n < 1 {
			return fmt.Errorf("Retry-After = %q, want at least 1: %s", a.header.Get("Retry-After"), a.body)
		}
		return contains(a.failure.Message, f.account.DID)
	}
	return nil
}
