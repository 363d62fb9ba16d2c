package hosting

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

var web = Key{"default", "web"}

// store is a fake API that contains one deployment and grants 15-second leases.
type store struct {
	mu         sync.Mutex
	deployment *v1alpha1.ManagedDeployment // deployment is nil after the deletion.
	rev        int
	writes     int

	token  int64 // token is the fencing token of the current lease, or 0 if the lease is free.
	expiry time.Time
}

const leaseLasts = 15 * time.Second

func newStore() *store {
	s := &store{rev: 1}
	s.deployment = &v1alpha1.ManagedDeployment{
		ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "1", Generation: 1, ResourceVersion: "1", Finalizers: []string{v1alpha1.FinalizerGuests}},
		Spec:       v1alpha1.ManagedDeploymentSpec{Provider: "fake", Identity: "web", Workloads: []v1alpha1.Workload{{Name: "main"}}},
		Status:     v1alpha1.ManagedDeploymentStatus{Phase: v1alpha1.DeploymentPending},
	}
	return s
}

var (
	resource = v1alpha1.Resource("manageddeployments")
	errStale = errors.New("stale")
)

func (s *store) now() *v1alpha1.ManagedDeployment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deployment.DeepCopy()
}

// change edits the deployment, as a user would.
func (s *store) change(f func(*v1alpha1.ManagedDeployment)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deployment != nil {
		s.deployment = s.deployment.DeepCopy()
		f(s.deployment)
		s.written()
	}
}

func (s *store) written() {
	s.rev++
	s.deployment.ResourceVersion = strconv.Itoa(s.rev)
	s.writes++
}

func (s *store) Get(context.Context, Key) (*v1alpha1.ManagedDeployment, error) {
	if d := s.now(); d != nil {
		return d, nil
	}
	return nil, apierrors.NewNotFound(resource, web.Name)
}

func (s *store) check(d *v1alpha1.ManagedDeployment) error {
	switch {
	case s.deployment == nil:
		return apierrors.NewNotFound(resource, web.Name)
	case s.deployment.ResourceVersion != d.ResourceVersion:
		return apierrors.NewConflict(resource, web.Name, errStale)
	case s.deployment.Status.FencingToken != d.Status.FencingToken:
		return apierrors.NewInvalid(v1alpha1.Kind("ManagedDeployment"), web.Name, nil)
	}
	return nil
}

func (s *store) UpdateStatus(_ context.Context, d *v1alpha1.ManagedDeployment) (*v1alpha1.ManagedDeployment, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.check(d); err != nil {
		return nil, err
	}
	s.deployment = s.deployment.DeepCopy()
	s.deployment.Status = *d.Status.DeepCopy()
	s.written()
	return s.deployment.DeepCopy(), nil
}

func (s *store) RemoveFinalizer(_ context.Context, d *v1alpha1.ManagedDeployment) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.check(d); err != nil {
		return err
	}
	s.deployment = s.deployment.DeepCopy()
	s.deployment.Finalizers = slices.DeleteFunc(s.deployment.Finalizers, func(f string) bool { return f == v1alpha1.FinalizerGuests })
	s.written()
	if s.deployment.DeletionTimestamp != nil {
		s.deployment = nil
	}
	return nil
}

func (s *store) Rebuild(_ context.Context, d *v1alpha1.ManagedDeployment) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.check(d); err != nil {
		return err
	}
	s.deployment = d.DeepCopy()
	s.deployment.Generation++
	s.written()
	return nil
}

func (s *store) Lease(_ context.Context, _ Key, spec v1alpha1.ManagedDeploymentLeaseSpec) (v1alpha1.ManagedDeploymentLeaseStatus, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.token != 0 && !time.Now().Before(s.expiry) {
		s.token = 0
	}
	var none v1alpha1.ManagedDeploymentLeaseStatus
	switch {
	case spec.FencingToken != 0 && spec.FencingToken != s.token:
		return none, apierrors.NewResourceExpired("the lease has another holder")
	case spec.Release:
		s.token = 0
		return none, nil
	case spec.FencingToken == 0 && s.token != 0:
		return none, apierrors.NewConflict(resource, web.Name, errStale)
	case spec.FencingToken == 0 && s.deployment == nil:
		return none, apierrors.NewNotFound(resource, web.Name)
	case spec.FencingToken == 0:
		s.deployment = s.deployment.DeepCopy()
		s.deployment.Status.FencingToken = max(s.deployment.Status.FencingToken, spec.LedgerToken) + 1
		s.written()
		s.token = s.deployment.Status.FencingToken
	}
	s.expiry = time.Now().Add(leaseLasts)
	return v1alpha1.ManagedDeploymentLeaseStatus{FencingToken: s.token, DurationSeconds: int32(leaseLasts / time.Second)}, nil
}

// expire ends the lease early.
func (s *store) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.token = 0
}

// newReconciler returns a Reconciler for the store's deployment. Its cache is always current.
func newReconciler(a API, s *store, p *fake.Provider) *Reconciler {
	cached := func(Key) *v1alpha1.ManagedDeployment { return s.now() }
	return NewReconciler(a, cached, slices.Values([]Key{web}), map[string]provider.Provider{"fake": p}, "here", clock.RealClock{})
}
