package harness

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
)

// Replica is one infra-apiserver process with its own address. Only one test at a time may stop and
// start it.
type Replica struct {
	// Name is the name of the replica and of its log, such as infra-apiserver-0.
	Name string
	// Addr is its own address, HOST:PORT.
	Addr string

	plane *Plane
	index int
	probe *http.Client

	mu      sync.Mutex
	process *testchild.Process // nil until the first start
	ending  bool               // true after Stop or Kill
}

// replicaFlags returns flags that correspond to those of the server's Deployment.
func (p *Plane) replicaFlags(r *Replica) []string {
	flags := []string{
		"serve", p.store(),
		"--kubeconfig=" + p.file("replica.kubeconfig"),
		"--bind-address=" + p.net.host(replicaHost+r.index), fmt.Sprintf("--secure-port=%d", replicaPort),
		"--tls-cert-file=" + p.pem("serving.crt"), "--tls-private-key-file=" + p.pem("serving.key"),
		"--credentials-namespace=" + CredentialsNamespace, "--plc-url=" + p.PDS.PLCURL,
		// The PDS runs on loopback and serves only the tests.
		"--allow-private-addresses", "--pds-look-rate=10",
	}
	return append(flags, p.expand(p.options.ReplicaFlags)...)
}

// store returns the flag that selects the replicas' store.
func (p *Plane) store() string {
	if p.database != nil {
		return "--database=" + p.database.DSN()
	}
	return "--etcd-servers=" + p.EtcdURL()
}

// Process returns the replica's most recent process, which may have exited.
func (r *Replica) Process() *testchild.Process {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.process
}

// Direct returns a copy of c that connects to the replica directly, bypassing the aggregator.
func (r *Replica) Direct(c *rest.Config) *rest.Config {
	c = rest.CopyConfig(c)
	c.Host = "https://" + r.Addr
	c.TLSClientConfig.CAData = r.plane.pki.Serving.PEM
	c.TLSClientConfig.ServerName = ServerName
	return c
}

// Start starts the replica and waits until it is a ready endpoint of the Service. The extra flags
// apply only to this run.
func (r *Replica) Start(t testing.TB, flags ...string) {
	t.Helper()
	if err := r.start(t.Context(), flags...); err != nil {
		t.Fatal(err)
	}
}

// Launch starts the replica without waiting for it to become ready.
func (r *Replica) Launch(t testing.TB, flags ...string) *testchild.Process {
	t.Helper()
	p, err := r.launch(flags...)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// Stop terminates the replica like a pod. It sends SIGTERM, removes the replica from the Service
// after Options.EndpointDelay, and waits for the process to exit. The test fails unless the exit is
// clean.
func (r *Replica) Stop(t testing.TB) {
	t.Helper()
	if err := r.stop(); err != nil {
		t.Error(err)
	}
}

// Kill sends SIGKILL to the replica.
func (r *Replica) Kill(t testing.TB) {
	t.Helper()
	p := r.Process()
	if p == nil {
		return
	}
	p.Kill()
	r.leave()
}

func (r *Replica) launch(flags ...string) (*testchild.Process, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p, err := r.plane.start(r.Name, "infra-apiserver", append(r.plane.replicaFlags(r), flags...)...)
	if err != nil {
		return nil, err
	}
	r.process, r.ending = p, false
	return p, nil
}

func (r *Replica) start(ctx context.Context, flags ...string) error {
	p, err := r.launch(flags...)
	if err != nil {
		return err
	}
	return p.Await(ctx, func(ctx context.Context) error {
		if !r.plane.Balancer.isReady(r.Addr) {
			return getOK(ctx, r.probe, "https://"+r.Addr+"/readyz?verbose")
		}
		return r.checkAuthentication(ctx)
	})
}

// checkAuthentication returns nil if the replica accepts both the cluster's client certificates and
// the aggregator's identity headers.
func (r *Replica) checkAuthentication(ctx context.Context) error {
	aggregator := r.Direct(r.plane.config(r.plane.frontProxy))
	aggregator.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return asAdmin{next}
	})
	for _, c := range []*rest.Config{r.Direct(r.plane.Config()), aggregator} {
		client, err := rest.HTTPClientFor(c)
		if err != nil {
			return err
		}
		if err := getOK(ctx, client, c.Host+"/apis/socialweb.computer/v1alpha1"); err != nil {
			return err
		}
	}
	return nil
}

// asAdmin adds the headers with which the aggregator identifies the admin.
type asAdmin struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (a asAdmin) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("X-Remote-User", "admin")
	r.Header.Set("X-Remote-Group", "system:masters")
	return a.next.RoundTrip(r)
}

func (r *Replica) stop() error {
	p := r.Process()
	if p == nil {
		return nil
	}
	p.Signal(syscall.SIGTERM)
	select {
	case <-time.After(r.plane.options.EndpointDelay):
	case <-p.Done():
	}
	r.leave()
	if err := p.AwaitEnd(); err != nil {
		return fmt.Errorf("%w; the end of its log:\n%s", err, p.Tail(20))
	}
	if err := p.Err(); err != nil {
		return fmt.Errorf("%s ended with %w; the end of its log:\n%s", r.Name, err, p.Tail(20))
	}
	return nil
}

// leave removes the replica from the Service until its next start.
func (r *Replica) leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ending = true
	r.plane.ready(r, false, nil)
}

// These values match the Deployment's readiness probe, which runs every 3 s. A replica becomes
// unready after unreadyAfter consecutive failed probes. Those failures must also span at least the
// duration unreadyOver. A replica therefore stays ready if etcd is briefly slow on a busy machine.
const (
	unreadyAfter = 3
	unreadyOver  = (unreadyAfter - 1) * 3 * time.Second
	probeTimeout = 5 * time.Second
)

// watchReadiness probes the replica and updates the Service, as a kubelet would. A replica that has
// exited becomes unready immediately.
func (r *Replica) watchReadiness(ctx context.Context) {
	tick := time.NewTicker(testchild.Poll)
	defer tick.Stop()
	var first time.Time // the time of the first consecutive failure
	for failed := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		up, err := r.probed(ctx)
		if err == nil && up {
			failed = 0
		} else if failed++; failed == 1 {
			first = time.Now()
		}
		r.mu.Lock()
		if out := !up || failed >= unreadyAfter && time.Since(first) >= unreadyOver; !r.ending && ctx.Err() == nil && (failed == 0 || out) {
			r.plane.ready(r, failed == 0, err)
		}
		r.mu.Unlock()
	}
}

// probed reports whether the replica is running, and returns the error from its readiness probe.
func (r *Replica) probed(ctx context.Context) (up bool, probeErr error) {
	p := r.Process()
	if p == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		probeErr = getOK(ctx, r.probe, "https://"+r.Addr+"/readyz")
	}()
	select {
	case <-p.Done():
		cancel()
		<-answered // Wait for the probe's goroutine to finish.
		return false, p.Err()
	case <-answered:
		return true, probeErr
	}
}
