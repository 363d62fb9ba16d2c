package cases

import (
	"fmt"
	"net/http"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

const (
	base       = "/apis/socialweb.computer/v1alpha1"
	collection = "computer.socialweb.infra"
)

// server is the server under test.
type server struct {
	// Config and Client have administrator access.
	Config *rest.Config
	Client versioned.Interface
	// Repo accesses the default repository directly, bypassing the server.
	Repo *atproto.Client
	// restart stops the server and starts it again with the same data.
	restart func(t *testing.T) *server
}

// The tests run against the dev server, unless the e2e build tag replaces these variables. The
// begin function returns a server that has no objects.
var (
	begin = beginDev
	run   = func(m *testing.M) { testdev.Main(m) }
	onDev = true
)

// devOnly skips the test if it runs on a real control plane. Call it if the aggregator would not
// forward the test's request path or user identity.
func devOnly(t *testing.T, why string) {
	t.Helper()
	if !onDev {
		t.Skip(why)
	}
}

func beginDev(t *testing.T) *server {
	t.Helper()
	return devServer(t, testdev.Options{DataDir: t.TempDir()})
}

func devServer(t *testing.T, o testdev.Options) *server {
	t.Helper()
	d := testdev.Start(t, o)
	return &server{d.Config, d.Client, d.Repo, func(t *testing.T) *server {
		t.Helper()
		d.Stop(t)
		return devServer(t, o)
	}}
}

// env is a server for one test.
type env struct {
	*server
	infras typed.InfraInterface
	http   *http.Client
}

func start(t *testing.T) *env {
	t.Helper()
	return connect(t, begin(t))
}

func connect(t *testing.T, s *server) *env {
	t.Helper()
	client, err := rest.HTTPClientFor(s.Config)
	if err != nil {
		t.Fatal(err)
	}
	return &env{s, s.Client.SocialwebV1alpha1().Infras(), client}
}

// response is the result of a raw request.
type response struct {
	code        int
	contentType string
	header      http.Header
	body        []byte
	fault       metav1.Status // set if the body is an error Status
}

// decode parses the body, which must not be an error Status.
func (a response) decode(t *testing.T, into any) {
	t.Helper()
	if err := testhttp.Unmarshal(a.body, into); err != nil {
		t.Fatalf("%v in %.300s", err, a.body)
	}
}

// reason returns the reason of an error response. It fails the test if the body is not an error
// Status.
func (a response) reason(t *testing.T) metav1.StatusReason {
	t.Helper()
	if a.fault.Kind == "" {
		t.Fatalf("got %d %.300s, want an error Status", a.code, a.body)
	}
	return a.fault.Reason
}

// do sends a request. Each header has the form "Name: value".
func (e *env) do(t *testing.T, method, path, body string, headers ...string) response {
	t.Helper()
	a, err := e.sender().Do(t.Context(), testhttp.Request{Method: method, Path: path, Body: body, Header: testhttp.Headers(headers...)})
	if err != nil {
		t.Fatal(err)
	}
	return response{a.Status, a.Header.Get("Content-Type"), a.Header, a.Body, a.Fault}
}

func (e *env) sender() testhttp.Client {
	return testhttp.Client{HTTP: e.http, Server: e.Config.Host}
}

func infra(name string) *v1alpha1.Infra {
	return &v1alpha1.Infra{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       v1alpha1.InfraSpec{Description: "of " + name, Contracts: []v1alpha1.Contract{{Name: "web"}}},
	}
}

// create creates an Infra and waits until it is in sync with its record.
func (e *env) create(t *testing.T, name string) *v1alpha1.Infra {
	t.Helper()
	if _, err := e.infras.Create(t.Context(), infra(name), metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	return e.settled(t, name)
}

func (e *env) settled(t *testing.T, name string) (i *v1alpha1.Infra) {
	t.Helper()
	testwait.Until(t, name+" in sync", func() (err error) {
		if i, err = e.infras.Get(t.Context(), name, metav1.GetOptions{}); err != nil {
			t.Fatal(err)
		}
		if i.Status.Record == nil || i.Status.Record.Direction != v1alpha1.DirectionInSync {
			return fmt.Errorf("status %+v", i.Status)
		}
		return nil
	})
	return i
}

func names(format string, n int) []string {
	out := make([]string, n)
	for i := range out {
		out[i] = fmt.Sprintf(format, i)
	}
	return out
}
