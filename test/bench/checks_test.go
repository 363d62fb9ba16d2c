package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const serviceStops = 7

var checked []measure.Row

// BenchmarkChecks measures how quickly a check notices a failure, and what passing checks cost. Local
// guests share the machine's network, so the service runs in the benchmark's process.
func BenchmarkChecks(b *testing.B) {
	build(b)
	var down atomic.Bool
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	b.Cleanup(service.Close)
	get := &v1alpha1.HTTPGetCheck{Port: int32(service.Listener.Addr().(*net.TCPAddr).Port)}
	e := startDev(b, "--guests=local")

	e.createChecked(b, "one", 1, v1alpha1.Check{HTTPGet: get, PeriodSeconds: 1})
	// Each sample starts just after a successful attempt, which is the worst case.
	noticed := measure.Turns(b, 0, serviceStops, func(ctx context.Context, _ int) (time.Duration, error) {
		begin := time.Now()
		down.Store(true)
		err := e.awaitState(ctx, "one", v1alpha1.GuestUnhealthy)
		took := time.Since(begin)
		down.Store(false)
		return took, errors.Join(err, e.awaitState(ctx, "one", v1alpha1.GuestRunning))
	})[0]
	require.NoError(b, e.remove(b.Context(), "one"))

	e.createChecked(b, "many", manyGuests, v1alpha1.Check{HTTPGet: get}, v1alpha1.Check{Exec: &v1alpha1.ExecCheck{Command: []string{"true"}}})
	time.Sleep(restTime / 4) // let work in progress finish
	versions := e.versions(b)
	_, _, puts := e.spent(b)
	cpu := e.cpu(b)
	time.Sleep(restTime)
	share := (e.cpu(b) - cpu).Seconds() / restTime.Seconds()
	_, _, putsAfter := e.spent(b)
	written := slices.DeleteFunc(e.versions(b), func(v string) bool { return slices.Contains(versions, v) })

	checked = []measure.Row{{
		What: "A service stops, until Unhealthy", Ours: noticed.String(), Theirs: "the thresholds: 3s",
		Ratio: ratio(noticed.Median(), 3*time.Second), Goal: measure.Allowing(3*time.Second, 2*time.Second), Where: "three attempts, and the status writes of the ComputeContract and the Infra",
	}, {
		What: "100 healthy guests with checks", Ours: fmt.Sprintf("%.2f %% of a core; %d objects and %.0f records written", 100*share, len(written), putsAfter-puts),
		Theirs: "the budget: 2 %, and no write", Ratio: share / 0.02, Goal: "≤ 1", Where: "the checks, SSH keepalives, reachability probes and the idle server",
	}}
	for _, row := range checked {
		row.Log(b)
	}
	require.Empty(b, written, "passing checks must cause no write to the store")
	require.Zero(b, putsAfter-puts, "passing checks must cause no write to the PDS")
}

// createChecked creates a deployment whose contracts take turns in using the checks, and waits until all pass.
func (e *env) createChecked(b *testing.B, name string, guests int, checks ...v1alpha1.Check) {
	b.Helper()
	o := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: name}}
	for i := range guests {
		check := checks[i%len(checks)]
		check.Contract = fmt.Sprint("c", i)
		o.Spec.Contracts = append(o.Spec.Contracts, v1alpha1.Contract{Name: check.Contract, State: v1alpha1.ContractRequested})
		o.Spec.Checks = append(o.Spec.Checks, check)
	}
	_, err := e.client.SocialwebV1alpha1().Infras().Create(b.Context(), o, metav1.CreateOptions{})
	require.NoError(b, err)
	require.NoError(b, e.awaitState(b.Context(), name, v1alpha1.GuestRunning))
}

// awaitState waits until all guests of a deployment are in a state.
func (e *env) awaitState(ctx context.Context, name string, want v1alpha1.GuestState) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	w, err := e.client.SocialwebV1alpha1().Infras().Watch(ctx, byName(name))
	if err != nil {
		return err
	}
	defer w.Stop()
	differs := func(g v1alpha1.GuestStatus) bool { return g.State != want }
	for event := range w.ResultChan() {
		if o, ok := event.Object.(*v1alpha1.Infra); ok && len(o.Status.States) > 0 && !slices.ContainsFunc(o.Status.States, differs) {
			return nil
		}
	}
	return fmt.Errorf("the guests of %s have not become %s", name, want)
}

// versions returns the names and resource versions of the Infra "many" and of all ComputeContracts.
func (e *env) versions(b *testing.B) []string {
	b.Helper()
	o, err := e.client.SocialwebV1alpha1().Infras().Get(b.Context(), "many", metav1.GetOptions{})
	require.NoError(b, err)
	list, err := e.client.SocialwebV1alpha1().ComputeContracts().List(b.Context(), metav1.ListOptions{})
	require.NoError(b, err)
	versions := []string{o.Name + "@" + o.ResourceVersion}
	for i := range list.Items {
		versions = append(versions, list.Items[i].Name+"@"+list.Items[i].ResourceVersion)
	}
	return versions
}

func checksSection() *measure.Section {
	return &measure.Section{Title: measure.Checks, Rows: checked, Intro: fmt.Sprintf("Measured on %s:\n`infra-apiserver dev --guests=local`.", machine)}
}
