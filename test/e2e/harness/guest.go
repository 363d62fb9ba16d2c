package harness

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
)

// The IP address of the n-th Guest server ends in guestHost+n.
const guestHost = 100

var guests atomic.Int32

// Guest is an additional infra-apiserver process, not a rented machine. It has its own address and
// etcd prefix, can have its own service account, and is not behind the Service. A test can
// therefore disrupt it without affecting other tests.
type Guest struct {
	// Name is the name of the server and of its log.
	Name string
	// Addr is its address, HOST:PORT.
	Addr string
	// Process is the server's process.
	Process *testchild.Process
	// MayFail allows the server to exit with an error. Set it unless the test stops the server with
	// exactly one SIGTERM.
	MayFail bool

	probe *http.Client
}

// GuestOptions describes how a Guest differs from a replica.
type GuestOptions struct {
	// Account is the service account in Namespace that the server runs as. The default is the
	// replicas' account.
	Account string
	// Etcd and KubeAPIServer override the URLs of etcd and kube-apiserver.
	Etcd, KubeAPIServer string
	// Prefix is the etcd prefix. The default is a unique prefix.
	Prefix string
	// Flags are appended to the command line.
	Flags []string
	// OwnCertificate omits the flags for the replicas' serving certificate. Set it if Flags
	// contains --tls-cert-file or --serving-cert-secret.
	OwnCertificate bool
}

// Guest starts an additional server without waiting for it to become ready. When the test ends, the
// server receives SIGTERM and must exit cleanly.
func (p *Plane) Guest(t testing.TB, o GuestOptions) *Guest {
	t.Helper()
	n := int(guests.Add(1))
	g := &Guest{
		Name: fmt.Sprintf("guest-%d", n), Addr: p.net.addr(guestHost+n, replicaPort),
		probe: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}},
	}
	if o.Prefix == "" {
		o.Prefix = "/registry/" + g.Name
	}
	if o.Etcd == "" {
		o.Etcd = p.EtcdURL()
	}
	flags := []string{
		"serve", "--etcd-servers=" + o.Etcd, "--etcd-prefix=" + o.Prefix, "--kubeconfig=" + p.accountKubeconfig(t, o),
		"--bind-address=" + p.net.host(guestHost+n), fmt.Sprintf("--secure-port=%d", replicaPort),
		"--plc-url=" + p.PDS.PLCURL, "--allow-private-addresses",
		"--shutdown-delay-duration=0",
	}
	if !o.OwnCertificate {
		flags = append(flags, "--tls-cert-file="+p.pem("serving.crt"), "--tls-private-key-file="+p.pem("serving.key"))
	}
	var err error
	if g.Process, err = p.start(g.Name, "infra-apiserver", append(flags, p.expand(o.Flags)...)...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := g.Process.Stop(); err != nil {
			t.Error(err)
		} else if err := g.Process.Err(); err != nil && !g.MayFail {
			t.Errorf("%s: %v; the end of its log:\n%s", g.Name, err, g.Process.Tail(20))
		}
	})
	return g
}

// EtcdURL returns etcd's client URL.
func (p *Plane) EtcdURL() string { return "http://" + p.net.addr(etcdHost, etcdPort) }

// Server runs an infra-apiserver command with the admin's kubeconfig, and returns its output.
func (p *Plane) Server(t testing.TB, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), p.binary("infra-apiserver"), append(args, "--kubeconfig="+p.file("admin.kubeconfig"))...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// Shell runs a bash command with kubectl in PATH and the admin's kubeconfig.
func (p *Plane) Shell(t testing.TB, line string) {
	t.Helper()
	p.ShellIn(t, t.TempDir(), line)
}

// ShellIn is like Shell, but runs the command in dir.
func (p *Plane) ShellIn(t testing.TB, dir, line string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", line)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PATH="+filepath.Join(p.root, "bin")+":"+os.Getenv("PATH"), "KUBECONFIG="+p.file("admin.kubeconfig"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

// Manifest returns the path of a file in artifacts/deploy.
func (p *Plane) Manifest(name string) string {
	return filepath.Join(p.root, "artifacts", "deploy", filepath.FromSlash(name))
}

// ServiceAccount creates a service account in Namespace without granting it any permissions.
func (p *Plane) ServiceAccount(t testing.TB, name string) {
	t.Helper()
	accounts := p.clients.Core.CoreV1().ServiceAccounts(Namespace)
	if _, err := accounts.Create(t.Context(), &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := accounts.Delete(context.WithoutCancel(t.Context()), name, metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
	})
}

// accountKubeconfig writes a kubeconfig that authenticates with a service account token, like a
// pod.
func (p *Plane) accountKubeconfig(t testing.TB, o GuestOptions) string {
	t.Helper()
	c := p.Anonymous()
	if o.KubeAPIServer != "" {
		c.Host, c.ServerName = o.KubeAPIServer, "kubernetes.default.svc"
	}
	account := o.Account
	if account == "" {
		account = ServiceAccount
	}
	hour := int64(60 * 60)
	token, err := p.clients.Core.CoreV1().ServiceAccounts(Namespace).CreateToken(t.Context(), account,
		&authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{ExpirationSeconds: &hour}}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	c.BearerTokenFile = filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(c.BearerTokenFile, []byte(token.Status.Token), 0o600); err != nil {
		t.Fatal(err)
	}
	return p.Kubeconfig(t, c)
}

// Get sends an anonymous GET request to the server. An error means that there was no response.
func (g *Guest) Get(ctx context.Context, path string) (status int, body string, err error) {
	a, err := testhttp.Get(ctx, g.probe, "https://"+g.Addr+path)
	return a.Status, string(a.Body), err
}

// Ready returns nil if the server is ready. Otherwise, the error contains the /readyz response or
// the reason for the failure.
func (g *Guest) Ready(ctx context.Context) error {
	select {
	case <-g.Process.Done():
		return testchild.Fatal(fmt.Errorf("%s ended: %w\n%s", g.Name, g.Process.Err(), g.Process.Tail(20)))
	default:
	}
	status, body, err := g.Get(ctx, "/readyz?verbose")
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("readyz of %s: %d %s", g.Name, status, body)
	}
	return err
}

// Direct returns a copy of c that connects to this server without verifying its certificate.
func (g *Guest) Direct(c *rest.Config) *rest.Config {
	c = rest.CopyConfig(c)
	c.Host = "https://" + g.Addr
	c.TLSClientConfig.CAData, c.Insecure = nil, true
	return c
}

// Certificate returns the certificate that the server presents to a new connection.
func (g *Guest) Certificate(ctx context.Context) (*x509.Certificate, error) {
	d := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, ServerName: ServerName}}
	conn, err := d.DialContext(ctx, "tcp4", g.Addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // only the handshake is needed
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0], nil
}
