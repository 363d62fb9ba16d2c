package kubectlinfra

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const long = "--timeout=5m"

// runInBackground runs the plugin in the background, and returns a channel for its result.
func (p plugin) runInBackground(t *testing.T, args ...string) <-chan result {
	done := make(chan result, 1)
	go func() { done <- p.do(t.Context(), args...) }()
	return done
}

// proxyServer starts a proxy for the API server. The returned channel is closed after the first response.
func (p plugin) proxyServer(t *testing.T) (address string, answered <-chan struct{}) {
	t.Helper()
	server, err := url.Parse(p.Config.Host)
	if err != nil {
		t.Fatal(err)
	}
	transport, err := rest.TransportFor(p.Config)
	if err != nil {
		t.Fatal(err)
	}
	proxy := &httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(server) }}
	done := make(chan struct{})
	notify := sync.OnceFunc(func() { close(done) })
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		proxy.ServeHTTP(w, r)
		notify()
	}))
	t.Cleanup(s.Close)
	return s.URL, done
}

// assertConditionMet checks that `wait` succeeded for the named object.
func assertConditionMet(t *testing.T, r result, name string) {
	t.Helper()
	if want := name + " condition met\n"; r.code != 0 || r.out != want {
		t.Errorf("exit %d\n%s%swant %s", r.code, r.out, r.err, want)
	}
}

func testWaitPhase(t *testing.T, p plugin) {
	const name = "infra.socialweb.computer/waited"
	p.create(t, "waited", contracts("a")...)
	p.fails(t, 1, "error: condition not met for infras/waited", "wait", "waited", "--for=phase=Deployed", "--timeout=0")
	p.fails(t, 1, "error: timed out waiting for the condition on infras/waited", "wait", "waited", "--for=phase=Deployed", "--timeout=1ms")
	p.fails(t, 1, `Error from server (NotFound): infras.socialweb.computer "none" not found`, "wait", "none", "--for=phase=Deployed")

	phase := p.runInBackground(t, "wait", "waited", "--for=phase=deployed", "--for=contract/a=Deployed", long)
	contract := p.runInBackground(t, "wait", "waited", "--for=contract/a=Deployed", long)
	p.observe(t, "waited", func(s *v1alpha1.InfraStatus) {
		s.Phase, s.ObservedGeneration = v1alpha1.PhaseDeployed, 1
		s.Contracts = []v1alpha1.ContractStatus{{Name: "a", Phase: v1alpha1.ContractPhaseDeployed}}
	})
	assertConditionMet(t, <-phase, name)
	assertConditionMet(t, <-contract, name)
	assertConditionMet(t, p.do(t.Context(), "wait", "waited", "--for=phase=Deployed", "--timeout=0"), name)

	// After the spec changes, `wait` must ignore the phase that was reported for the earlier
	// generation.
	p.run(t, "release", "waited", "a")
	p.fails(t, 1, "error: condition not met for infras/waited", "wait", "waited", "--for=phase=Deployed", "--timeout=0")
}

// testWaitDelete checks that `wait --for=delete` waits until the object is gone. A deletion
// timestamp is not enough. If a new object then gets the same name, the command must not wait for
// the new object.
func testWaitDelete(t *testing.T, p plugin) {
	const name = "infra.socialweb.computer/ending"
	api := p.Client.SocialwebV1alpha1().Infras()
	p.create(t, "ending", contracts("a")...)
	p.change(t, "ending", func(o *v1alpha1.Infra) { o.Finalizers = append(o.Finalizers, "example.com/hold") })
	if err := api.Delete(t.Context(), "ending", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	p.fails(t, 1, "error: condition not met for infras/ending", "wait", "ending", "--for=delete", "--timeout=0")
	proxyServer, answered := p.proxyServer(t)
	gone := p.runInBackground(t, "wait", "ending", "--for=delete", long, "--server="+proxyServer)
	<-answered // The command has now read the object's UID.
	w, err := api.Watch(t.Context(), metav1.ListOptions{FieldSelector: "metadata.name=ending"})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()
	p.change(t, "ending", func(o *v1alpha1.Infra) { o.Finalizers = nil })
	for e := range w.ResultChan() {
		if e.Type == watch.Deleted {
			break
		}
	}
	p.create(t, "ending")
	assertConditionMet(t, <-gone, name)
	if err := api.Delete(t.Context(), "ending", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	assertConditionMet(t, p.do(t.Context(), "wait", "ending", "--for=delete", long), name)
}
