package components

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// One controller stalls until a second controller has taken over. The first controller then
// continues, without noticing that it has lost the lease. The provider must reject its stale
// fencing token.
func TestFaultStaleLeaseHolderIsRefused(t *testing.T) {
	w := newWorld(t)
	held, resume := make(chan struct{}), make(chan struct{})
	hold := sync.OnceFunc(func() {
		close(held)
		<-resume
	})
	p := &fake.Provider{}
	w.startController("a", &stalledProvider{p, hold})
	w.create(newDeployment("web"))
	<-held
	expire(t, w.dev)
	w.startController("b", p)
	w.phase("web", v1alpha1.DeploymentReady)
	before := p.Calls()
	close(resume)
	testwait.Until(t, "the delayed provider call", func() error {
		if len(p.Calls()) == len(before) {
			return errors.New("not yet")
		}
		return nil
	})
	late := p.Calls()[len(before)]
	if !errors.Is(late.Err, provider.ErrStaleToken) || late.Token >= before[0].Token {
		t.Errorf("delayed call = %+v after %+v, want a lower token and ErrStaleToken", late, before)
	}
	if made := p.Creations(); made["web-main-0"] != 1 || len(made) != 1 {
		t.Errorf("created guests = %v, want web-main-0 once", made)
	}
}

// stalledProvider simulates a stalled controller. Its Apply method first blocks in the "hold"
// function. It then calls the real Apply, even if the context has been canceled.
type stalledProvider struct {
	*fake.Provider
	hold func()
}

func (p *stalledProvider) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	p.hold()
	return p.Provider.Apply(context.WithoutCancel(ctx), d, plan, token)
}

// The spec is edited while the provider's Apply method is running. The controller must record the
// result under the old generation, and then apply the new generation.
func TestFaultEditDuringApplyIsAppliedNext(t *testing.T) {
	w := newWorld(t)
	var once sync.Once
	p := &fake.Provider{}
	p.Before = func(ctx context.Context, _ fake.Call) error {
		once.Do(func() {
			d := w.get("web")
			d.Spec.Workloads[0].Replicas = ptr.To[int32](2)
			if _, err := w.api.Update(ctx, d, metav1.UpdateOptions{}); err != nil {
				t.Error(err)
			}
		})
		return nil
	}
	created := newDeployment("web")
	seen, err := w.api.Watch(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer seen.Stop()
	w.startController("a", p)
	w.create(created)
	w.phase("web", v1alpha1.DeploymentReady)
	var guests []int // guests contains the number of guests of each observed generation.
	for e := range seen.ResultChan() {
		s := e.Object.(*v1alpha1.ManagedDeployment).Status
		if s.ObservedGeneration > 0 && len(s.Guests) != int(s.ObservedGeneration) {
			t.Errorf("the status of generation %d lists %d guests, want the two numbers to be equal", s.ObservedGeneration, len(s.Guests))
		}
		if s.ObservedGeneration > 0 && !slices.Contains(guests, len(s.Guests)) {
			guests = append(guests, len(s.Guests))
		}
		if len(guests) == 2 {
			break
		}
	}
	if !slices.Equal(guests, []int{1, 2}) {
		t.Errorf("guests by generation = %v, want [1 2]", guests)
	}
}

// If the provider does not respond, or has lost its ledger, the controller neither deletes nor
// recreates guests.
func TestFaultUnavailableProviderKeepsItsGuests(t *testing.T) {
	w := newWorld(t)
	var silent atomic.Bool
	asked := make(chan struct{}, 1)
	p := &fake.Provider{Observing: func() error {
		if !silent.Load() {
			return nil
		}
		select {
		case asked <- struct{}{}:
		default:
		}
		return errors.New("no answer")
	}}
	w.startController("a", p)
	w.create(newDeployment("web"))
	is := w.phase("web", v1alpha1.DeploymentReady)
	orders := len(p.Calls())

	silent.Store(true)
	w.touch("web", "1")
	<-asked
	<-asked // The second call shows that the controller handled the first error by retrying.
	silent.Store(false)
	restore := p.Forget()
	w.touch("web", "2")
	lost := w.phase("web", v1alpha1.DeploymentDegraded)
	if lost.Status.DiagnosticCode != provider.CodeLedgerMissing || lost.Status.Guests[0].Phase != v1alpha1.GuestLost {
		t.Errorf("status = %+v, want LedgerMissing and a lost guest", lost.Status)
	}
	restore()
	w.touch("web", "3")
	back := w.phase("web", v1alpha1.DeploymentReady)
	if len(p.Calls()) != orders || back.Status.FencingToken != is.Status.FencingToken {
		t.Errorf("provider calls = %v, want no new call and no new fencing token", p.Calls())
	}
}

// touch changes a label of a deployment to trigger a reconcile.
func (w world) touch(name, label string) {
	w.Helper()
	testwait.Until(w, "label", func() error {
		d := w.get(name)
		d.Labels = map[string]string{"touched": label}
		_, err := w.api.Update(w.Context(), d, metav1.UpdateOptions{})
		return err
	})
}

// A provider call succeeds, but its response is lost. The controller must discover that the call
// succeeded, and must not create a second guest.
func TestFaultLostProviderResponseCreatesNoDuplicate(t *testing.T) {
	w := newWorld(t)
	var once sync.Once
	p := &fake.Provider{After: func(context.Context, fake.Call) (err error) {
		once.Do(func() { err = context.DeadlineExceeded })
		return err
	}}
	w.startController("a", p)
	w.create(newDeployment("web"))
	is := w.phase("web", v1alpha1.DeploymentReady)
	if made := p.Creations(); made["web-main-0"] != 1 || is.Status.DiagnosticCode != "" {
		t.Errorf("created guests = %v, status = %+v, want one guest and no diagnostic code", made, is.Status)
	}
	w.delete("web")
	if left := p.Guests(); len(left) > 0 {
		t.Errorf("remaining guests = %v, want none", left)
	}
}
