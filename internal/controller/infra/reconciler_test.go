package infra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/tools/events"
	testclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// fakeCache is a cache of one deployment and its ComputeContracts.
type fakeCache struct {
	Cache
	deployment *lifecycle.Deployment
	contracts  []*v1alpha1.ComputeContract
}

func (s *fakeCache) Deployment(Key) *lifecycle.Deployment              { return s.deployment }
func (s *fakeCache) ContractsOf(types.UID) []*v1alpha1.ComputeContract { return s.contracts }

// refusing is a fake API that rejects every new ComputeContract.
type refusing struct {
	API
	released []string
	ends     int
	statuses int                         // statuses counts the writes that changed the status.
	written  *lifecycle.Deployment       // written is the deployment of the latest status write.
	tries    int                         // tries counts the calls to Create.
	existing []*v1alpha1.ComputeContract // existing contains the ComputeContracts that Contract returns.
}

func (a *refusing) Contract(_ context.Context, _, name string) (*v1alpha1.ComputeContract, error) {
	for _, cc := range a.existing {
		if cc.Name == name {
			return cc, nil
		}
	}
	return nil, apierrors.NewNotFound(v1alpha1.Resource("computecontracts"), name)
}

func (a *refusing) CheckRecord(context.Context, Key) error {
	return apierrors.NewServiceUnavailable("PDS unavailable")
}

func (a *refusing) UpdateStatus(_ context.Context, d *lifecycle.Deployment) (*lifecycle.Deployment, error) {
	if a.written == nil || !equality.Semantic.DeepEqual(a.written.Status, d.Status) {
		a.statuses++
	}
	a.written = d
	return d, nil
}

func (a *refusing) AddFinalizer(_ context.Context, d *lifecycle.Deployment) (*lifecycle.Deployment, error) {
	return nil, apierrors.NewForbidden(v1alpha1.Resource("infras"), d.Name, errors.New("no right"))
}

func (a *refusing) Create(_ context.Context, _ *lifecycle.Deployment, action *lifecycle.Action) error {
	a.tries++
	return apierrors.NewForbidden(v1alpha1.Resource("computecontracts"), action.Name, fmt.Errorf("exceeded quota: used: bytes=%d", a.tries))
}

func (a *refusing) Release(_ context.Context, _, name string, _ types.UID) error {
	a.released = append(a.released, name)
	return nil
}

func (a *refusing) DeleteDeployment(_ context.Context, d *lifecycle.Deployment) error {
	a.ends++
	return apierrors.NewForbidden(v1alpha1.Resource("ephemeralinfras"), d.Name, errors.New("its record can't be deleted"))
}

func (s *fakeCache) Repo(string, string) *v1alpha1.AtprotoRepo { return nil }

// An EphemeralInfra has expired, but it cannot be deleted, because its record belongs to another
// account. It must stay ended, and the controller must not retry the deletion.
func TestForeignEphemeralInfraStaysEnded(t *testing.T) {
	now := time.Now()
	for _, foreign := range []bool{true, false} {
		d := &lifecycle.Deployment{Kind: lifecycle.KindEphemeralInfra, ObjectMeta: metav1.ObjectMeta{Name: "job", UID: "1"}}
		at := metav1.NewTime(now.Add(-time.Second))
		d.Status.ExpiresAt = &at
		if foreign {
			d.Spec.Record = &v1alpha1.RecordBinding{RepoRef: v1alpha1.RepoReference{Name: "theirs"}}
		}
		s := &refusing{}
		r := &reconciler{
			api: s, cache: &fakeCache{deployment: d}, clock: testclock.NewFakePassiveClock(now),
			report: func(context.Context, Key, *lifecycle.Deployment, *lifecycle.Deployment) {},
		}
		next, err := r.reconcile(t.Context(), Key{lifecycle.KindEphemeralInfra, framework.DefaultWorkspace, "job"})
		if s.ends != 1 || apierrors.IsForbidden(err) == foreign || !next.IsZero() {
			t.Errorf("foreign = %t: got %d deletions, requeue at %v and error %v, want one deletion, no requeue, and Forbidden unless foreign", foreign, s.ends, next, err)
		}
	}
}

// The API server keeps refusing to create one ComputeContract. The controller must still be able to
// release another ComputeContract. It must report the refusal once in a condition and once in an
// Event, however often it retries. It must clear the condition when the creation succeeds.
func TestRefusedContractDoesNotBlockReleases(t *testing.T) {
	yes := true
	d := &lifecycle.Deployment{Kind: lifecycle.KindInfra, ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "1", Finalizers: []string{v1alpha1.FinalizerRelease}}}
	d.Spec.Contracts = []v1alpha1.Contract{{Name: "a", State: v1alpha1.ContractRequested}, {Name: "b", State: v1alpha1.ContractReleased}}
	d.Status.Requests = []v1alpha1.ContractRequest{{Contract: "a", ComputeContract: "infra-web-a"}, {Contract: "b", ComputeContract: "infra-web-b", UID: "7"}}
	d.Status.Contracts = []v1alpha1.ContractStatus{{Name: "a", Phase: v1alpha1.ContractPhaseRequesting}, {Name: "b", Phase: v1alpha1.ContractPhaseDeployed}}
	existing := func(name string, uid types.UID) *v1alpha1.ComputeContract {
		cc := &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: name, UID: uid, OwnerReferences: []metav1.OwnerReference{
			{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: lifecycle.KindInfra, Name: "web", UID: "1", Controller: &yes},
		}}}
		cc.Status.Phase = v1alpha1.ComputeHeld
		return cc
	}
	s := &refusing{}
	seen := &fakeCache{deployment: d, contracts: []*v1alpha1.ComputeContract{existing("infra-web-b", "7")}}
	recorder, clock := events.NewFakeRecorder(10), testclock.NewFakePassiveClock(time.Now())
	r := &reconciler{api: s, cache: seen, clock: clock, report: newChangeReporter(recorder)}
	reconcile := func() error {
		_, err := r.reconcile(t.Context(), Key{lifecycle.KindInfra, framework.DefaultWorkspace, "web"})
		seen.deployment = s.written
		return err
	}
	if err := reconcile(); !apierrors.IsForbidden(err) {
		t.Errorf("got %v, want the refusal", err)
	}
	if !slices.Equal(s.released, []string{"infra-web-b"}) {
		t.Errorf("released %q, want infra-web-b", s.released)
	}
	c := refused(s.written)
	if c == nil || c.Reason != v1alpha1.ReasonQuotaExceeded || !strings.HasPrefix(c.Message, `creation refused: a: computecontracts.socialweb.computer "infra-web-a" is forbidden: exceeded quota: `) {
		t.Fatalf("condition = %+v, want QuotaExceeded for contract a", c)
	}
	written := s.statuses
	for range 5 {
		clock.SetTime(clock.Now().Add(time.Hour))
		if err := reconcile(); !apierrors.IsForbidden(err) {
			t.Errorf("got %v, want the refusal", err)
		}
	}
	if s.statuses != written || *refused(s.written) != *c {
		t.Errorf("got %d status writes and condition %+v, want no change for the same refusal", s.statuses-written, refused(s.written))
	}
	seen.contracts = append(seen.contracts, existing("infra-web-a", "8"))
	s.existing = seen.contracts
	if err := reconcile(); err != nil || refused(s.written) != nil {
		t.Errorf("got error %v and condition %+v, want neither", err, refused(s.written))
	}
	var refusals []string
	for range len(recorder.Events) {
		if e := <-recorder.Events; strings.HasPrefix(e, "Warning") {
			refusals = append(refusals, e)
		}
	}
	if len(refusals) != 1 || !strings.HasPrefix(refusals[0], "Warning QuotaExceeded creation refused: a: ") {
		t.Errorf("warning Events = %q, want one QuotaExceeded", refusals)
	}
}

// The API server refuses to add the finalizer. The status must report the reason, and must list no
// contracts.
func TestRefusedFinalizer(t *testing.T) {
	d := &lifecycle.Deployment{Kind: lifecycle.KindInfra, ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "1"}}
	d.Spec.Contracts = []v1alpha1.Contract{{Name: "a", State: v1alpha1.ContractRequested}}
	s, seen := &refusing{}, &fakeCache{deployment: d}
	r := &reconciler{api: s, cache: seen, clock: testclock.NewFakePassiveClock(time.Now()), report: newChangeReporter(nil)}
	for range 3 {
		if _, err := r.reconcile(t.Context(), Key{lifecycle.KindInfra, framework.DefaultWorkspace, "web"}); !apierrors.IsForbidden(err) {
			t.Errorf("got %v, want the refusal", err)
		}
		seen.deployment = s.written
	}
	if c := refused(s.written); c == nil || c.Reason != v1alpha1.ReasonForbidden || !strings.HasPrefix(c.Message, "the deployment's finalizer refused: infras.") {
		t.Errorf("condition = %+v, want Forbidden for the finalizer", c)
	}
	if s.statuses != 1 || len(s.written.Status.Requests) > 0 || len(s.written.Status.Contracts) > 0 {
		t.Errorf("got %d status writes and status %+v, want one write without contracts", s.statuses, s.written.Status)
	}
}

// quoting is a fake API whose errors contain field values, as validation errors do.
type quoting struct{ refusing }

func (*quoting) Create(_ context.Context, _ *lifecycle.Deployment, action *lifecycle.Action) error {
	return apierrors.NewInvalid(v1alpha1.SchemeGroupVersion.WithKind("ComputeContract").GroupKind(), action.Name, field.ErrorList{
		field.Invalid(field.NewPath("spec", "userData"), "hunter2", "too short"), field.NotFound(field.NewPath("spec", "secretsRef"), "web-tls"),
	})
}

// When the API server refuses a request, the worker logs an error. That error must contain neither
// Secret names nor field values.
func TestErrorHidesSecrets(t *testing.T) {
	d := &lifecycle.Deployment{Kind: lifecycle.KindInfra, ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "1", Finalizers: []string{v1alpha1.FinalizerRelease}}}
	d.Spec.Contracts = []v1alpha1.Contract{{Name: "a", State: v1alpha1.ContractRequested}}
	d.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "a", SecretRef: v1alpha1.SecretReference{Name: "web-tls"}}}
	d.Status.Requests = []v1alpha1.ContractRequest{{Contract: "a", ComputeContract: "infra-web-a"}}
	d.Status.Contracts = []v1alpha1.ContractStatus{{Name: "a", Phase: v1alpha1.ContractPhaseRequesting}}
	r := &reconciler{api: &quoting{}, cache: &fakeCache{deployment: d}, clock: testclock.NewFakePassiveClock(time.Now()), report: newChangeReporter(nil)}
	_, err := r.reconcile(t.Context(), Key{lifecycle.KindInfra, framework.DefaultWorkspace, "web"})
	if !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), "too short") || strings.Contains(err.Error(), "hunter2") || strings.Contains(err.Error(), "web-tls") {
		t.Errorf("error = %v, want Invalid without the field value or the Secret's name", err)
	}
}

// Evidence reports that the repository has no awards. Another simulation, which runs all
// controllers together, tests repositories that have awards.
func (*refusing) Evidence(context.Context, string, string, recovery.Query) (*recovery.Evidence, error) {
	return &recovery.Evidence{}, nil
}

func TestOnlyDefaultWorkspaceHasGatewayURL(t *testing.T) {
	const url = "http://localhost:8080"
	for workspace, want := range map[string]string{framework.DefaultWorkspace: url, "tenant": ""} {
		d := &lifecycle.Deployment{Kind: lifecycle.KindInfra, ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "1", Finalizers: []string{v1alpha1.FinalizerRelease}}}
		s := &refusing{}
		r := &reconciler{api: s, cache: &fakeCache{deployment: d}, clock: testclock.NewFakePassiveClock(time.Now()), report: newChangeReporter(nil), gatewayURL: url}
		if _, err := r.reconcile(t.Context(), Key{lifecycle.KindInfra, workspace, "web"}); err != nil {
			t.Fatal(err)
		}
		if got := s.written.Status.GatewayURL; got != want {
			t.Errorf("gatewayURL in %s = %q, want %q", workspace, got, want)
		}
	}
}
