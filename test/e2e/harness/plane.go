package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
)

// Plane is a running control plane.
type Plane struct {
	// Etcd, APIServer and ControllerManager are the Kubernetes processes.
	Etcd, APIServer, ControllerManager *testchild.Process
	// Replicas are the infra-apiserver processes.
	Replicas []*Replica
	// Balancer distributes connections to the replicas.
	Balancer *Balancer
	// Controllers are the infra-controller processes. They all connect to kube-apiserver through
	// ControllerLane.
	Controllers    []*Controller
	ControllerLane *Lane
	// PDS is the reference PDS. The server connects to it through Proxy, which injects faults.
	PDS   *testpds.Server
	Proxy *testproxy.Proxy
	// PeerPDS is the second PDS, which hosts Options.Peers. The DID documents of its accounts point
	// to PeerLane.
	PeerPDS  *testpds.Server
	PeerLane *Lane
	// Repo is a client for the default account's repository. It bypasses the server and the proxy.
	Repo *atproto.Client

	database   *testpostgres.Server // the replicas' store, or nil if they share kube-apiserver's etcd
	options    Options
	accounts   map[string]*Account
	dir        string
	root       string // the module's root directory
	net        network
	claim      io.Closer // the reservation of net, or nil before it is reserved
	pki        *testplane.PKI
	admin      testplane.Pair
	frontProxy testplane.Pair // kube-apiserver's client certificate for requests to the replicas
	clients    *Clients
	slice      slice
	spawner    *testchild.Spawner
	started    []*testchild.Process
	mu         sync.Mutex // guards started
	loops      sync.WaitGroup
	running    context.Context //nolint:containedctx // the context of the background loops, which Stop cancels
	end        context.CancelFunc
}

// Start starts a control plane. If it fails, it stops all components before it returns.
func Start(ctx context.Context, o Options) (_ *Plane, err error) {
	if o.Replicas == 0 {
		o.Replicas = 2
	}
	p := &Plane{options: o, spawner: testchild.NewSpawner()}
	p.running, p.end = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			err = errors.Join(err, p.Stop())
		}
	}()
	if err := p.prepare(); err != nil {
		return nil, err
	}
	g, gctx := errgroup.WithContext(ctx)
	g.Go(p.startPDS)
	if testetcd.OnPostgres() {
		g.Go(func() (err error) {
			p.database, err = testpostgres.Run()
			return err
		})
	}
	g.Go(func() error {
		if err := p.startEtcd(gctx); err != nil {
			return err
		}
		if err := p.startAPIServer(gctx); err != nil {
			return err
		}
		return p.account(gctx)
	})
	if err := g.Wait(); err != nil {
		return nil, err
	}
	if err := p.startReplicas(ctx); err != nil {
		return nil, err
	}
	if err := p.register(ctx); err != nil {
		return nil, err
	}
	if err := p.startControllers(ctx); err != nil {
		return nil, err
	}
	g, gctx = errgroup.WithContext(ctx)
	if !o.NoControllerManager {
		g.Go(func() error { return p.startControllerManager(gctx) })
	}
	if !o.NoRepo {
		g.Go(func() error { return p.repo(gctx) })
	}
	return p, g.Wait()
}

// prepare creates the directory with all files that the processes read.
func (p *Plane) prepare() error {
	var err error
	if p.root, err = testkubectl.ModuleRoot(); err != nil {
		return err
	}
	programs := []string{"etcd", "kube-apiserver", "kubectl", "infra-apiserver"}
	if !p.options.NoControllerManager {
		programs = append(programs, "kube-controller-manager")
	}
	if p.options.Controllers > 0 {
		programs = append(programs, "infra-controller")
	}
	for _, name := range programs {
		if _, err := os.Stat(p.binary(name)); err != nil {
			return fmt.Errorf("%w: run `make e2e`, which builds it, or correct %s if you have set it", err, KubernetesDirEnv)
		}
	}
	if p.dir, err = os.MkdirTemp("", "infra-e2e-"); err != nil {
		return err
	}
	if err := os.Mkdir(p.file("pki"), 0o700); err != nil {
		return err
	}
	for name, content := range p.options.Files {
		if err := os.MkdirAll(filepath.Dir(p.file(name)), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(p.file(name), []byte(content), 0o600); err != nil {
			return err
		}
	}
	if p.net, p.claim, err = newNetwork(); err != nil {
		return err
	}
	if p.pki, err = testplane.NewPKI(); err != nil {
		return err
	}
	certificates, err := p.pki.Files(p.net.host(apiServerHost), p.net.host(controllerManagerHost))
	if err != nil {
		return err
	}
	for name, content := range certificates {
		if err := os.WriteFile(p.pem(name), content, 0o600); err != nil {
			return err
		}
	}
	return p.identities()
}

// identities writes the kubeconfigs and creates the admin's clients.
func (p *Plane) identities() error {
	for name, user := range map[string]*testplane.Pair{"admin": &p.admin, "front-proxy": &p.frontProxy, "kcm": {}} {
		var err error
		if user.Cert, err = os.ReadFile(p.pem(name + ".crt")); err != nil {
			return err
		}
		if user.Key, err = os.ReadFile(p.pem(name + ".key")); err != nil {
			return err
		}
		if err := testplane.WriteKubeconfig(p.file(name+".kubeconfig"), p.config(*user)); err != nil {
			return err
		}
	}
	var err error
	p.clients, err = newClients(p.Config())
	return err
}

// startPDS starts the reference PDS with the proxy in front of it.
func (p *Plane) startPDS() error {
	o := testpds.Options{DataDir: p.file("pds"), Accounts: append([]string{ownerName}, p.options.Accounts...)}
	awaitPeer, err := p.startPeer(&o)
	if err != nil {
		return err
	}
	if p.PDS, err = testpds.OpenReference(o); err != nil {
		return fmt.Errorf("reference PDS: %w", err)
	}
	p.accounts = p.PDS.Clients()
	if err := awaitPeer(); err != nil {
		return err
	}
	if p.Proxy, err = testproxy.New(p.PDS.URL); err != nil {
		return err
	}
	a := p.owner()
	p.Repo, err = atproto.Login(context.Background(), p.PDS.URL, atproto.Credentials{Identifier: a.DID, Password: a.Password},
		atproto.LoginOptions{AllowPrivate: true, TrustPDS: true})
	return err
}

// owner is the account of the default AtprotoRepo.
func (p *Plane) owner() *Account { return p.accounts[ownerName] }

// startReplicas starts the replicas and their balancer.
func (p *Plane) startReplicas(ctx context.Context) error {
	probe, err := rest.HTTPClientFor(&rest.Config{TLSClientConfig: rest.TLSClientConfig{CAData: p.pki.Serving.PEM, ServerName: ServerName}})
	if err != nil {
		return err
	}
	var addrs []string
	for i := range p.options.Replicas {
		r := &Replica{Name: fmt.Sprintf("infra-apiserver-%d", i), Addr: p.net.addr(replicaHost+i, replicaPort), plane: p, index: i, probe: probe}
		p.Replicas = append(p.Replicas, r)
		addrs = append(addrs, r.Addr)
	}
	if p.Balancer, err = newBalancer(p.net.addr(serviceHost, servicePort), addrs); err != nil {
		return err
	}
	loops := p.running
	for _, r := range p.Replicas {
		p.loops.Go(func() { r.watchReadiness(loops) })
	}
	p.loops.Go(func() {
		tick := time.NewTicker(testchild.Poll)
		defer tick.Stop()
		for {
			select {
			case <-loops.Done():
				return
			case <-tick.C:
				p.syncSlice(loops)
			}
		}
	})
	g, ctx := errgroup.WithContext(ctx)
	for _, r := range p.Replicas {
		g.Go(func() error { return r.start(ctx) })
	}
	return g.Wait()
}

// Stop kills all processes immediately, and returns any cleanup errors. Use Replica.Stop to test a
// graceful shutdown.
func (p *Plane) Stop() error {
	var errs []error
	p.end()
	p.loops.Wait()
	if p.ControllerLane != nil {
		p.ControllerLane.Cut()
	}
	if p.PeerLane != nil {
		p.PeerLane.Cut()
	}
	if p.Balancer != nil {
		p.Balancer.close()
	}
	p.mu.Lock()
	for _, proc := range slices.Backward(p.started) {
		testbinary.SaveCoverage(proc.Handle(), func() { <-proc.Done() })
		proc.Kill()
	}
	p.mu.Unlock()
	p.spawner.Close()
	if p.options.AtEnd != nil && p.dir != "" {
		errs = append(errs, p.options.AtEnd(p))
	}
	if p.Proxy != nil {
		errs = append(errs, p.Proxy.Close())
	}
	for _, pds := range []*testpds.Server{p.PeerPDS, p.PDS} {
		if pds != nil {
			pds.Stop()
		}
	}
	if p.database != nil {
		p.database.Remove()
	}
	if p.claim != nil {
		errs = append(errs, p.claim.Close())
	}
	http.DefaultClient.CloseIdleConnections()
	return errors.Join(errs...)
}

// Dir returns the control plane's directory, which contains the logs.
func (p *Plane) Dir() string { return p.dir }

// file returns the path of a file in the control plane's directory.
func (p *Plane) file(name string) string { return filepath.Join(p.dir, name) }

// pem returns the path of a certificate or key file.
func (p *Plane) pem(name string) string { return filepath.Join(p.dir, "pki", name) }
