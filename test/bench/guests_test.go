package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	hostingclient "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const (
	// The benchmark first requests singleGuests guests, one at a time. It then requests manyGuests
	// guests at once, and finally heldGuests guests at once.
	singleGuests, manyGuests, heldGuests = 11, 100, 1000
	// restTime is how long the CPU use of an idle server is measured.
	restTime = 60 * time.Second
	// backoffTime is how long the hosting controller takes to find that the size of a disk is stable.
	backoffTime = 5 * time.Minute
)

var guests []measure.Row

// BenchmarkGuests measures the time from requesting a contract until its guest answers SSH. The
// baseline uses only the provider. The requester and the bidder have accounts on the embedded PDS,
// and the guests are local processes.
func BenchmarkGuests(b *testing.B) {
	build(b)
	e := startDev(b, "--guests=local")
	alone := startProvider(b)
	row := func(r measure.Row) {
		guests = append(guests, r)
		r.Log(b)
	}
	idle := e.idle(b)

	var held, busy measure.Times
	times := measure.Turns(b, 1, singleGuests,
		func(ctx context.Context, i int) (time.Duration, error) {
			begin, before, name := time.Now(), machineCPU(b), fmt.Sprintf("one-%d", i)
			if err := e.contracts(ctx, name, 1); err != nil {
				return 0, err
			}
			if _, err := e.reachable(ctx, "infra-"+name+"-c0"); err != nil {
				return 0, err
			}
			answered := time.Since(begin)
			err := e.held(ctx, name, 1)
			held, busy = append(held, time.Since(begin)), append(busy, machineCPU(b)-before)
			return answered, err
		},
		measure.Timed(func(ctx context.Context, i int) error {
			_, err := runGuest(ctx, alone, i)
			return err
		}))
	row(measure.Row{
		What: "Time from requesting a contract until `kubectl infra ssh` can reach its guest", Ours: times[0].String(), Theirs: "provider only: " + times[1].String(),
		Ratio: times[0].Median().Seconds() / times[1].Median().Seconds(), Goal: "≤ 3",
		Where: "five record commits and their proofs; status writes for the contract, deployment and guest; starting the guest",
	})

	begin, cpu, total := time.Now(), e.cpu(b), machineCPU(b)
	if err := errors.Join(e.contracts(b.Context(), "many", manyGuests), e.held(b.Context(), "many", manyGuests)); err != nil {
		b.Fatal(err)
	}
	took := time.Since(begin)
	cpu, total = (e.cpu(b)-cpu)/manyGuests, (machineCPU(b)-total)/manyGuests
	row(measure.Row{
		What: fmt.Sprintf("%d contracts requested at once, until all are held", manyGuests), Ours: measure.Round(took).String(), Theirs: "one: " + held.String(),
		Ratio: took.Seconds() / held.Median().Seconds(), Goal: measure.NearFloor(held.Median(), busy.Mean()*manyGuests/time.Duration(runtime.NumCPU())),
		Where: "the floor is the whole machine's CPU time for one contract, times the contracts, divided by the cores",
	})
	row(measure.Row{What: "CPU time of the server, its controllers and the embedded PDS per contract in that burst", Ours: measure.Round(cpu).String(), Theirs: "—", Goal: "—"})
	if err := e.allow(b.Context(), 2*heldGuests); err != nil {
		b.Fatal(err)
	}
	begin, burstCPU, burstTotal := time.Now(), e.cpu(b), machineCPU(b)
	if err := each(heldGuests/manyGuests, func(name string) error {
		return errors.Join(e.contracts(b.Context(), name, manyGuests), e.held(b.Context(), name, manyGuests))
	}); err != nil {
		b.Fatal(err)
	}
	perContract := time.Since(begin) / heldGuests
	burstCPU, burstTotal = (e.cpu(b)-burstCPU)/heldGuests, (machineCPU(b)-burstTotal)/heldGuests
	row(measure.Row{
		What: fmt.Sprintf("%d contracts requested at once, per contract", heldGuests), Ours: measure.Round(perContract).String(),
		Theirs: fmt.Sprintf("of %d: %s", manyGuests, measure.Round(took/manyGuests)), Ratio: perContract.Seconds() / (took / manyGuests).Seconds(), Goal: "≤ 1.25",
		Where: "a deeper repository tree, and the bidder's scans of its guests; the batches of progress and peer lists grow with the burst",
	})
	compareCPU := func(whose string, among1000, among100 time.Duration) {
		row(measure.Row{
			What: fmt.Sprintf("CPU time of %s per contract among %d", whose, heldGuests), Ours: measure.Round(among1000).String(),
			Theirs: fmt.Sprintf("among %d: %s", manyGuests, measure.Round(among100)), Ratio: among1000.Seconds() / among100.Seconds(), Goal: "≤ 1.25",
		})
	}
	compareCPU("the server", burstCPU, cpu)
	compareCPU("the guests and the kernel", burstTotal-burstCPU, total-cpu)
	time.Sleep(backoffTime)
	settled := e.idle(b)
	share := (settled.cpu - idle.cpu).Seconds() / restTime.Seconds()
	row(measure.Row{
		What: fmt.Sprintf("CPU time of more than %d idle guests, above an empty server", heldGuests), Ours: fmt.Sprintf("%.2f %% of a core", 100*share), Theirs: "the budget: 1.2 %",
		Ratio: share / 0.012, Goal: "≤ 1",
		Where: fmt.Sprintf("one SSH banner per guest every 45 s. The minute contains no measurement of the disks, which follows every 16 minutes. The empty server uses %.2f %%; PDS writes: %.0f", 100*idle.cpu.Seconds()/restTime.Seconds(), settled.puts),
	})
}

// startDev starts the dev server. With --guests=local, it is equivalent to `make run`.
func startDev(b *testing.B, flags ...string) *env {
	b.Helper()
	dir := b.TempDir()
	e := &env{dir: dir, args: append([]string{"dev", "--data-dir", filepath.Join(dir, "data"), "--secure-port", "0", "--pds-port", "0"}, flags...)}
	e.run(b)
	b.Cleanup(e.stop)
	return e
}

// allow sets the offer's limit of guests per requester.
func (e *env) allow(ctx context.Context, guests int) error {
	config, err := clientcmd.BuildConfigFromFlags("", e.kubeconfig())
	if err != nil {
		return err
	}
	hosts, err := hostingclient.NewForConfig(config)
	if err != nil {
		return err
	}
	allowed := fmt.Appendf(nil, `{"spec":{"guestsPerRequester":%d}}`, guests)
	_, err = hosts.HostingV1alpha1().ComputeOffers().Patch(ctx, "local", types.MergePatchType, allowed, metav1.PatchOptions{})
	return err
}

// contracts creates a deployment that requests n contracts.
func (e *env) contracts(ctx context.Context, name string, n int) error {
	o := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: name}}
	for i := range n {
		o.Spec.Contracts = append(o.Spec.Contracts, v1alpha1.Contract{Name: fmt.Sprintf("c%d", i), State: v1alpha1.ContractRequested})
	}
	_, err := e.client.SocialwebV1alpha1().Infras().Create(ctx, o, metav1.CreateOptions{})
	return err
}

// reachable waits until users can log in to a ComputeContract's guest.
func (e *env) reachable(ctx context.Context, name string) (*v1alpha1.ComputeContract, error) {
	w, err := e.client.SocialwebV1alpha1().ComputeContracts().Watch(ctx, byName(name))
	if err != nil {
		return nil, err
	}
	defer w.Stop()
	for event := range w.ResultChan() {
		switch o, ok := event.Object.(*v1alpha1.ComputeContract); {
		case ok && o.Status.Endpoint != "":
			return o, nil
		case ok && o.Status.Phase.Finished():
			return nil, errors.New(o.Status.Message)
		}
	}
	return nil, errors.New("the watch has ended")
}

// held waits until n contracts of a deployment are Deployed.
func (e *env) held(ctx context.Context, name string, n int) error {
	infras := e.client.SocialwebV1alpha1().Infras()
	w, err := infras.Watch(ctx, byName(name))
	if err != nil {
		return err
	}
	defer w.Stop()
	for event := range w.ResultChan() {
		o, ok := event.Object.(*v1alpha1.Infra)
		held := 0
		for i := 0; ok && i < len(o.Status.Contracts); i++ {
			if c := &o.Status.Contracts[i]; c.Phase == v1alpha1.ContractPhaseDeployed {
				held++
			} else if c.Phase == v1alpha1.ContractPhaseFailed {
				return errors.New(c.Message)
			}
		}
		if held == n {
			return nil
		}
	}
	return errors.New("the watch has ended")
}

// startProvider returns a local provider that no controller uses.
func startProvider(b *testing.B) *supervisor.Provider {
	b.Helper()
	p, err := local.New(supervisor.Config{Dir: b.TempDir(), Agent: program("infra-guest"), Ports: [2]int{30000, 31000}, StopGuestsOnExit: true}, "did:web:a.example")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = p.Close() })
	return p
}

// runGuest starts a guest directly at the provider, and waits until it is running.
func runGuest(ctx context.Context, p *supervisor.Provider, i int, keys ...string) (*provider.Guest, error) {
	id := fmt.Sprintf("alone-%d", i)
	d := &provider.Deployment{
		Ref: provider.Ref{Workspace: "default", Name: id, Tenant: "did:web:a.example", Identity: id}, Generation: 1,
		Spec: &hosting.ManagedDeploymentSpec{Tenant: "did:web:a.example", Identity: id, SSHAuthorizedKeys: keys, Workloads: []hosting.Workload{{Name: "guest", Replicas: new(int32(1))}}},
	}
	plan, err := p.Plan(d)
	if err != nil {
		return nil, err
	}
	changed := make(chan struct{}, 1)
	stop := p.Notify(func(provider.Ref) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	defer stop()
	if err := p.Apply(ctx, d, plan, 1); err != nil {
		return nil, err
	}
	for {
		o, err := p.Observe(ctx, d.Ref)
		if err != nil {
			return nil, err
		}
		if len(o.Guests) == 1 && o.Guests[0].Phase == hosting.GuestRunning {
			return &o.Guests[0], nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// The type named "resting" holds an idle server's CPU time and its number of PDS writes. Both are
// measured over restTime.
type resting struct {
	cpu  time.Duration
	puts float64
}

func (e *env) idle(b *testing.B) resting {
	b.Helper()
	time.Sleep(restTime / 4) // let work in progress finish
	_, _, puts := e.spent(b)
	before := e.cpu(b)
	time.Sleep(restTime)
	out := resting{cpu: e.cpu(b) - before}
	_, _, now := e.spent(b)
	out.puts = now - puts
	return out
}

// cpu returns the CPU time of the server's process.
func (e *env) cpu(b *testing.B) time.Duration {
	b.Helper()
	return cpuOf(b, e.cmd.Process.Pid)
}

// cpuOf returns the CPU time of a process, without its children.
func cpuOf(b *testing.B, pid int) time.Duration {
	b.Helper()
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		b.Fatal(err)
	}
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+2:]))
	user, uerr := strconv.Atoi(fields[11])
	system, serr := strconv.Atoi(fields[12])
	if err := errors.Join(uerr, serr); err != nil {
		b.Fatal(err)
	}
	return time.Duration(user+system) * 10 * time.Millisecond // USER_HZ is 100
}

// machineCPU returns the time for which the machine's cores have been busy.
func machineCPU(b *testing.B) time.Duration {
	b.Helper()
	stat, err := os.ReadFile("/proc/stat")
	require.NoError(b, err)
	var user, nice, system int64
	_, err = fmt.Sscanf(string(stat), "cpu %d %d %d", &user, &nice, &system)
	require.NoError(b, err)
	return time.Duration(user+nice+system) * 10 * time.Millisecond
}

func guestsSection() *measure.Section {
	return &measure.Section{
		Title: measure.Guests,
		Intro: fmt.Sprintf("Measured on %s:\n`infra-apiserver dev --guests=local`, as started by `make run`.", machine),
		Rows:  guests,
	}
}
