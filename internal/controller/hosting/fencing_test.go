package hosting_test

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

// A controller that was held up until another had taken over gets nothing done with its
// old token, though it doesn't notice by itself.
func TestFaultStaleLeaseHolderIsRefused(t *testing.T) {
	w := newWorld(t)
	held, resume := make(chan struct{}), make(chan struct{})
	hold := sync.OnceFunc(func() {
		close(held)
		<-resume
	})
	p := &fake.Provider{}
	w.control("a", &overtaken{p, hold})
	w.create(newDeployment("web"))
	<-held
	expire(t, w.dev)
	w.control("b", p)
	w.phase("web", v1alpha1.DeploymentReady)
	before := p.Orders()
	close(resume)
	testwait.Until(t, "the late order", func() error {
		if len(p.Orders()) == len(before) {
			return errors.New("not yet")
		}
		return nil
	})
	late := p.Orders()[len(before)]
	if !errors.Is(late.Answer, provider.ErrStaleToken) || late.Token >= before[0].Token {
		t.Errorf("the late order %+v after %+v", late, before)
	}
	if made := p.Made(); made["web-main-0"] != 1 || len(made) != 1 {
		t.Errorf("guests were made: %v", made)
	}
}

// overtaken is a provider whose caller is held up once before an order, and has lost its
// sense of time: the order is given though its context has ended.
type overtaken struct {
	*fake.Provider
	hold func()
}

func (p *overtaken) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	p.hold()
	return p.Provider.Apply(context.WithoutCancel(ctx), d, plan, token)
}

// What was made of one generation is never written down as the next one, which follows.
func TestFaultEditDuringApplyIsAppliedNext(t *testing.T) {
	w := newWorld(t)
	var once sync.Once
	p := &fake.Provider{}
	p.Before = func(ctx context.Context, _ fake.Order) error {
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
	w.control("a", p)
	w.create(created)
	w.phase("web", v1alpha1.DeploymentReady)
	var guests []int // by the observed generation
	for e := range seen.ResultChan() {
		s := e.Object.(*v1alpha1.ManagedDeployment).Status
		if s.ObservedGeneration > 0 && len(s.Guests) != int(s.ObservedGeneration) {
			t.Errorf("generation %d is said to have %d guests", s.ObservedGeneration, len(s.Guests))
		}
		if s.ObservedGeneration > 0 && !slices.Contains(guests, len(s.Guests)) {
			guests = append(guests, len(s.Guests))
		}
		if len(guests) == 2 {
			break
		}
	}
	if !slices.Equal(guests, []int{1, 2}) {
		t.Errorf("guests by generation: %v", guests)
	}
}

// What a provider can't say, or has no word of, destroys nothing and makes nothing anew.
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
	w.control("a", p)
	w.create(newDeployment("web"))
	is := w.phase("web", v1alpha1.DeploymentReady)
	orders := len(p.Orders())

	silent.Store(true)
	w.touch("web", "1")
	<-asked
	<-asked // it was decided what to do without an answer: to ask again
	silent.Store(false)
	restore := p.Forget()
	w.touch("web", "2")
	lost := w.phase("web", v1alpha1.DeploymentDegraded)
	if lost.Status.DiagnosticCode != provider.CodeLedgerMissing || lost.Status.Guests[0].Phase != v1alpha1.GuestLost {
		t.Errorf("a provider that knows nothing of its guests: %+v", lost.Status)
	}
	restore()
	w.touch("web", "3")
	back := w.phase("web", v1alpha1.DeploymentReady)
	if len(p.Orders()) != orders || back.Status.FencingToken != is.Status.FencingToken {
		t.Errorf("orders %v", p.Orders())
	}
}

// touch a deployment, so that it is looked at.
func (w world) touch(name, label string) {
	w.Helper()
	testwait.Until(w, "label", func() error {
		d := w.get(name)
		d.Labels = map[string]string{"touched": label}
		_, err := w.api.Update(w.Context(), d, metav1.UpdateOptions{})
		return err
	})
}

// An order whose answer is lost is found to be carried out, and nothing is made twice.
func TestFaultLostProviderResponseCreatesNoDuplicate(t *testing.T) {
	w := newWorld(t)
	var once sync.Once
	p := &fake.Provider{After: func(context.Context, fake.Order) (err error) {
		once.Do(func() { err = context.DeadlineExceeded })
		return err
	}}
	w.control("a", p)
	w.create(newDeployment("web"))
	is := w.phase("web", v1alpha1.DeploymentReady)
	if made := p.Made(); made["web-main-0"] != 1 || is.Status.DiagnosticCode != "" {
		t.Errorf("guests were made: %v, and the status is %+v", made, is.Status)
	}
	w.delete("web")
	if left := p.Guests(); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}
