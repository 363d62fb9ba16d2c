package harness

import (
	"path/filepath"
	"testing"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
	hosting "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned"
)

// Clients holds the clients for one config.
type Clients struct {
	// Infra is the client for the main API group, and Hosting for the hosting group. Core is the
	// client for built-in Kubernetes kinds, and Dynamic works with any kind.
	Infra   versioned.Interface
	Hosting hosting.Interface
	Core    kubernetes.Interface
	Dynamic dynamic.Interface
}

// NewClients returns the clients for a config.
func NewClients(t testing.TB, c *rest.Config) *Clients {
	t.Helper()
	clients, err := newClients(c)
	if err != nil {
		t.Fatal(err)
	}
	return clients
}

func newClients(c *rest.Config) (*Clients, error) {
	var out Clients
	var err error
	if out.Infra, err = versioned.NewForConfig(c); err != nil {
		return nil, err
	}
	if out.Hosting, err = hosting.NewForConfig(c); err != nil {
		return nil, err
	}
	if out.Core, err = kubernetes.NewForConfig(c); err != nil {
		return nil, err
	}
	out.Dynamic, err = dynamic.NewForConfig(c)
	return &out, err
}

// URL returns the URL of kube-apiserver.
func (p *Plane) URL() string { return "https://" + p.net.addr(apiServerHost, apiServerPort) }

// Config returns the config of the admin (system:masters). Its requests go through the aggregator,
// without client-side rate limiting.
func (p *Plane) Config() *rest.Config { return p.config(p.admin) }

// Anonymous returns a config without credentials.
func (p *Plane) Anonymous() *rest.Config { return p.config(testplane.Pair{}) }

// ConfigFor returns a config with a client certificate from the cluster CA for the given user and
// groups.
func (p *Plane) ConfigFor(t testing.TB, user string, groups ...string) *rest.Config {
	t.Helper()
	pair, err := p.pki.Cluster.Client(user, groups...)
	if err != nil {
		t.Fatal(err)
	}
	return p.config(pair)
}

// ConfigWith returns a config that uses the given client certificate.
func (p *Plane) ConfigWith(client testplane.Pair) *rest.Config { return p.config(client) }

func (p *Plane) config(client testplane.Pair) *rest.Config {
	return &rest.Config{
		Host:            p.URL(),
		TLSClientConfig: rest.TLSClientConfig{CAData: p.pki.Cluster.PEM, CertData: client.Cert, KeyData: client.Key},
		QPS:             -1, Burst: -1,
	}
}

// Admin returns the admin's clients, whose requests go through the aggregator.
func (p *Plane) Admin() *Clients { return p.clients }

// FrontProxy issues a client certificate that is signed by the front proxy CA. The servers accept
// only the name "front-proxy-client", which is the name that kube-apiserver uses.
func (p *Plane) FrontProxy(t testing.TB, name string) testplane.Pair {
	t.Helper()
	pair, err := p.pki.FrontProxy.Client(name)
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

// ServingAuthority returns the CA that signs the replicas' serving certificate. It is the
// APIService's caBundle.
func (p *Plane) ServingAuthority() *testplane.Authority { return p.pki.Serving }

// FrontProxyAuthority returns the CA that signs kube-apiserver's client certificate.
func (p *Plane) FrontProxyAuthority() *testplane.Authority { return p.pki.FrontProxy }

// Kubectl returns a runner for the real kubectl with the admin's credentials.
func (p *Plane) Kubectl(t testing.TB) *testkubectl.Kubectl {
	t.Helper()
	return testkubectl.New(t, p.file("admin.kubeconfig"))
}

// KubectlAs returns a runner for the real kubectl with the given user and groups.
func (p *Plane) KubectlAs(t testing.TB, user string, groups ...string) *testkubectl.Kubectl {
	t.Helper()
	return testkubectl.New(t, p.Kubeconfig(t, p.ConfigFor(t, user, groups...)))
}

// Kubeconfig writes a config to a temporary file and returns the file's path.
func (p *Plane) Kubeconfig(t testing.TB, c *rest.Config) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "kubeconfig")
	if err := testplane.WriteKubeconfig(file, c); err != nil {
		t.Fatal(err)
	}
	return file
}
