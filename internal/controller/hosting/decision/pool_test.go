package decision

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// pooledOffer returns an offer with a warm pool. The pool has one large guest and two default
// guests, which together use all of the offered memory.
func pooledOffer() *v1alpha1.ComputeOffer {
	return &v1alpha1.ComputeOffer{Status: v1alpha1.ComputeOfferStatus{DID: "did:web:host.example.com"}, Spec: v1alpha1.ComputeOfferSpec{
		Provider: "qemu", Images: []v1alpha1.OfferedImage{{Name: "a", Source: "first"}, {Name: "b", Source: "second"}},
		Capacity: &v1alpha1.OfferedCapacity{Memory: new(resource.MustParse("6Gi"))},
		WarmPool: []v1alpha1.WarmGuests{
			{Guests: 1, Image: "b", Size: &v1alpha1.GuestSize{CPU: new(resource.MustParse("1500m")), Memory: new(resource.MustParse("4Gi"))}}, {Guests: 2},
		},
	}}
}

func TestPoolGuests(t *testing.T) {
	type (
		offer  = v1alpha1.ComputeOffer
		status = v1alpha1.ManagedDeploymentStatus
	)
	large := provider.PooledGuest{Image: "second", CPU: 2000, Memory: 4 << 30, Storage: 10 << 30}
	small := provider.PooledGuest{Image: "first", CPU: 1000, Memory: 1 << 30, Storage: 10 << 30}
	rented := func(image, memory string, s status) *v1alpha1.ManagedDeployment {
		return &v1alpha1.ManagedDeployment{Status: s, Spec: v1alpha1.ManagedDeploymentSpec{
			Provider: "qemu", Workloads: []v1alpha1.Workload{{Image: image, Memory: new(resource.MustParse(memory))}},
		}}
	}
	booting := status{Phase: v1alpha1.DeploymentProvisioning, Guests: []v1alpha1.GuestStatus{{Endpoints: []v1alpha1.GuestEndpoint{{}}}}}
	for name, c := range map[string]struct {
		change func(*offer)
		rented *v1alpha1.ManagedDeployment
		want   []provider.PooledGuest
	}{
		"all guests fit":                    {want: []provider.PooledGuest{large, small, small}},
		"a rented guest takes precedence":   {rented: rented("first", "1Gi", status{Phase: v1alpha1.DeploymentReady}), want: []provider.PooledGuest{large, small}},
		"so does a guest that boots":        {rented: rented("first", "1Gi", booting), want: []provider.PooledGuest{large, small}},
		"a new guest can use the pool":      {rented: rented("first", "1Gi", status{}), want: []provider.PooledGuest{large, small, small}},
		"a new guest cannot use the pool":   {rented: rented("first", "3Gi", status{}), want: []provider.PooledGuest{small, small}},
		"the ledger is missing":             {rented: rented("first", "1Gi", status{DiagnosticCode: provider.CodeLedgerMissing})},
		"the number of guests is limited":   {change: func(o *offer) { o.Spec.Capacity.Guests = new(int32(1)) }, want: []provider.PooledGuest{large}},
		"the number of cores is limited":    {change: func(o *offer) { o.Spec.Capacity.CPU = new(resource.MustParse("1")) }, want: []provider.PooledGuest{small}},
		"the storage is limited":            {change: func(o *offer) { o.Spec.Capacity.Storage = new(resource.MustParse("9Gi")) }},
		"the capacity is unlimited":         {change: func(o *offer) { o.Spec.Capacity = nil }, rented: rented("first", "1Ti", booting), want: []provider.PooledGuest{large, small, small}},
		"the offer is drained":              {change: func(o *offer) { o.Spec.Drain = &v1alpha1.Drain{} }},
		"the offer is deleted":              {change: func(o *offer) { o.DeletionTimestamp = &metav1.Time{} }},
		"the offer waits for another offer": {change: func(o *offer) { o.Status.DID = "" }},
	} {
		t.Run(name, func(t *testing.T) {
			o := pooledOffer()
			if c.change != nil {
				c.change(o)
			}
			var deployments []*v1alpha1.ManagedDeployment
			if c.rented != nil {
				deployments = append(deployments, c.rented)
			}
			require.Equal(t, c.want, PoolGuests(o, deployments))
		})
	}
}

func TestPoolCondition(t *testing.T) {
	for _, c := range []struct {
		desired         int
		seen            provider.PoolStatus
		err             error
		reason, message string
	}{
		{3, provider.PoolStatus{Ready: 3}, nil, ReasonPoolFilled, ""},
		{3, provider.PoolStatus{Ready: 1}, nil, ReasonPoolFilling, "1 of 3"},
		{2, provider.PoolStatus{Ready: 2}, nil, ReasonPoolNoCapacity, "enough for 2 of 3"},
		{3, provider.PoolStatus{BootProblem: "its console is empty"}, nil, ReasonPoolBootFailed, "its console is empty"},
		{3, provider.PoolStatus{}, provider.ErrPoolUnsupported, ReasonPoolUnsupported, "remove spec.warmPool"},
		{3, provider.PoolStatus{}, &provider.PendingError{Code: provider.CodeImageDownloading, Progress: "5%"}, provider.CodeImageDownloading, "5%"},
		{3, provider.PoolStatus{}, provider.Refuse(provider.CodeImageUnknown, errors.New("canary")), provider.CodeImageUnknown, "controller's log"},
		{3, provider.PoolStatus{}, errors.New("canary"), provider.CodeFailed, "controller's log"},
	} {
		got := PoolCondition(pooledOffer(), c.desired, c.seen, c.err)
		require.Equal(t, c.reason, got.Reason)
		require.Equal(t, c.reason == ReasonPoolFilled, got.Status == metav1.ConditionTrue)
		require.Contains(t, got.Message, c.message)
		require.NotContains(t, got.Message, "canary")
	}
}

func TestPoolConditionOfAnInactiveOffer(t *testing.T) {
	unpublished, deleted := pooledOffer(), pooledOffer()
	unpublished.Status.DID, deleted.DeletionTimestamp = "", &metav1.Time{}
	for message, o := range map[string]*v1alpha1.ComputeOffer{"not published": unpublished, "being deleted": deleted} {
		got := PoolCondition(o, 0, provider.PoolStatus{}, nil)
		require.Equal(t, ReasonPoolInactive, got.Reason)
		require.Contains(t, got.Message, message)
	}
}
