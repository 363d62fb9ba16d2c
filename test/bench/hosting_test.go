package bench

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	hostingclient "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const (
	// hostedDeployments is the number of idle deployments that the benchmark creates. The benchmark
	// then simulates a node failure, and lostGuests is the number of deployments that lose their
	// guests.
	hostedDeployments, lostGuests = 10_000, 500
	// hostedSingles is the number of samples for a single deployment.
	hostedSingles = 21
	// creators is the number of concurrent clients that create deployments.
	creators = 16
)

var hosted []measure.Row

// BenchmarkHosting measures what ManagedDeployments cost in the server and the hosting controller.
// The guests are fakes that use no resources.
func BenchmarkHosting(b *testing.B) {
	build(b)
	e := startDev(b)
	h := host(b, e)
	row := func(r measure.Row) {
		hosted = append(hosted, r)
		r.Log(b)
	}
	single := func(kind string) (created, lost measure.Times) {
		for i := range hostedSingles {
			name := fmt.Sprint(kind, "-", i)
			begin := time.Now()
			if err := h.create(b.Context(), name); err != nil {
				b.Fatal(err)
			}
			ready := time.Now()
			h.lose(name)
			created, lost = append(created, ready.Sub(begin)), append(lost, time.Since(ready))
		}
		return created, lost
	}
	alone, one := single("alone")
	before := h.idle(b, e)
	g, ctx := errgroup.WithContext(b.Context())
	g.SetLimit(creators)
	begin := time.Now()
	for i := range hostedDeployments {
		g.Go(func() error { return h.create(ctx, fmt.Sprint("many-", i)) })
	}
	if err := g.Wait(); err != nil {
		b.Fatal(err)
	}
	each := time.Since(begin) / hostedDeployments
	after := h.idle(b, e)
	among, _ := single("among")
	row(measure.Row{
		What: fmt.Sprintf("Time until a new ManagedDeployment is Ready, with %d others idle", hostedDeployments), Ours: among.String(), Theirs: "with none: " + alone.String(),
		Ratio: among.Median().Seconds() / alone.Median().Seconds(), Goal: "≤ 1.2",
		Where: fmt.Sprintf("one lease and three status writes; %s each when %d are created at once", measure.Round(each), creators),
	})
	row(measure.Row{
		What: fmt.Sprintf("CPU time of the server and controller, with %d idle ManagedDeployments", hostedDeployments), Ours: after.String(), Theirs: "with none: " + before.String(),
		Ratio: after.Seconds() / before.Seconds(), Goal: "≤ 1.2", Where: fmt.Sprintf("measured for %s", restTime),
	})
	var names []string
	for i := range lostGuests {
		names = append(names, fmt.Sprint("many-", i))
	}
	begin = time.Now()
	h.lose(names...)
	took := time.Since(begin)
	row(measure.Row{
		What: fmt.Sprintf("Time to restart %d guests of a lost node", lostGuests), Ours: measure.Round(took).String(), Theirs: "one guest: " + one.String(),
		Ratio: took.Seconds() / one.Median().Seconds(), Goal: fmt.Sprintf("≤ %d", lostGuests), Where: "one lease and two status writes per guest",
	})
}

// hostedWorld is a hosting controller that runs in this process, with a provider whose guests exist
// only in memory.
type hostedWorld struct {
	fake.Provider
	api hostingclient.ManagedDeploymentInterface

	mu      sync.Mutex
	ready   map[string]chan struct{} // closed when the deployment is Ready
	lost    map[string]chan struct{} // closed when the guest has restarted
	changed func(provider.Ref)
}

// host starts the controller, which stops when the benchmark ends.
func host(b *testing.B, e *env) *hostedWorld {
	b.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", filepath.Join(e.dir, "data", "admin.kubeconfig"))
	if err != nil {
		b.Fatal(err)
	}
	config.QPS = -1
	client, err := hostingclient.NewForConfig(config)
	if err != nil {
		b.Fatal(err)
	}
	h := &hostedWorld{api: client.ManagedDeployments(), ready: map[string]chan struct{}{}, lost: map[string]chan struct{}{}}
	w, err := h.api.Watch(b.Context(), metav1.ListOptions{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(w.Stop)
	go h.follow(w)
	c, err := hosting.New(hosting.Config{Server: config, Host: "bench", Providers: map[string]provider.Provider{"memory": h}})
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	b.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			b.Error(err)
		}
	})
	<-c.Ready()
	return h
}

func hostedRef(name string) provider.Ref {
	return provider.Ref{Workspace: "default", Name: name, Tenant: "did:web:a.example", Identity: name}
}

// create creates a deployment, and waits until it is Ready.
func (h *hostedWorld) create(ctx context.Context, name string) error {
	ready := make(chan struct{})
	h.mu.Lock()
	h.ready[name] = ready
	h.mu.Unlock()
	_, err := h.api.Create(ctx, &v1alpha1.ManagedDeployment{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.ManagedDeploymentSpec{
		Tenant: hostedRef(name).Tenant, Provider: "memory", Identity: name, Workloads: []v1alpha1.Workload{{Name: "main"}},
	}}, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// follow reads a watch of all deployments, and sends a signal whenever a deployment becomes Ready.
func (h *hostedWorld) follow(w watch.Interface) {
	for event := range w.ResultChan() {
		d, ok := event.Object.(*v1alpha1.ManagedDeployment)
		if !ok || d.Status.Phase != v1alpha1.DeploymentReady {
			continue
		}
		h.mu.Lock()
		if ready := h.ready[d.Name]; ready != nil {
			close(ready)
			delete(h.ready, d.Name)
		}
		h.mu.Unlock()
	}
}

// lose marks the guests of the named deployments as lost, and waits until all have restarted.
func (h *hostedWorld) lose(names ...string) {
	var restarts []chan struct{}
	h.mu.Lock()
	for _, name := range names {
		h.lost[name] = make(chan struct{})
		restarts = append(restarts, h.lost[name])
	}
	h.mu.Unlock()
	for _, name := range names {
		h.changed(hostedRef(name))
	}
	for _, started := range restarts {
		<-started
	}
}

// Observe implements provider.Provider.
func (h *hostedWorld) Observe(ctx context.Context, r provider.Ref) (*provider.Observed, error) {
	o, err := h.Provider.Observe(ctx, r)
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := 0; err == nil && h.lost[r.Identity] != nil && i < len(o.Guests); i++ {
		o.Guests[i].Phase, o.Guests[i].Down = v1alpha1.GuestLost, true
	}
	return o, err
}

// Apply implements provider.Provider.
func (h *hostedWorld) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	err := h.Provider.Apply(ctx, d, plan, token)
	h.mu.Lock()
	defer h.mu.Unlock()
	if started := h.lost[d.Identity]; err == nil && started != nil {
		close(started)
		delete(h.lost, d.Identity)
	}
	return err
}

// Notify implements provider.Provider.
func (h *hostedWorld) Notify(changed func(provider.Ref)) (stop func()) {
	h.changed = changed
	return func() {}
}

// idle waits for restTime without any load, and returns the CPU time used during that wait. The
// result includes both the server and this process. The controller runs in this process.
func (*hostedWorld) idle(b *testing.B, e *env) time.Duration {
	b.Helper()
	spent := func() time.Duration {
		var own syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &own); err != nil {
			b.Fatal(err)
		}
		return e.cpu(b) + time.Duration(own.Utime.Nano()+own.Stime.Nano())
	}
	time.Sleep(restTime / 4) // let work in progress finish
	before := spent()
	time.Sleep(restTime)
	return measure.Round(spent() - before)
}

func hostingSection() *measure.Section {
	return &measure.Section{
		Title: measure.Hosting,
		Intro: fmt.Sprintf("Measured on %s:\n`infra-apiserver dev` and a hosting controller whose guests are entries in memory.", machine),
		Rows:  hosted,
	}
}
