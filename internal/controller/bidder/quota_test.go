package bidder

import (
	"context"
	"errors"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// refusing is a fake API server that rejects every new ManagedDeployment.
type refusing struct {
	API
	err error
}

func (r refusing) Create(context.Context, string, *v1alpha1.ManagedDeployment) error { return r.err }

// The API server rejects the ManagedDeployment for a claimed request. If the requester's quota is
// exhausted, the request fails at once. After any other rejection, the bidder retries, because the
// cause may be temporary.
func TestOverQuota(t *testing.T) {
	claim := request().withBid(t)
	claim = claim.award(&claim.Bid.Ref).withReceipt(t)
	act := func(err error) (bool, error) {
		return NewReconciler(&Environment{API: refusing{err: err}, Clock: clock.RealClock{}}).requestReconciler.apply(t.Context(), Key{}, claim, Decide(claim), nil)
	}
	forbidden := apierrors.NewForbidden(v1alpha1.Resource("manageddeployments"), "x", errors.New("no right"))
	if more, err := act(forbidden); more || err == nil {
		t.Errorf("without permission: apply = %t, %v, want false and an error", more, err)
	}
	forbidden.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: "quota-guests-exceeded"}}
	if more, err := act(forbidden); !more || err != nil {
		t.Errorf("over the quota: apply = %t, %v, want true and no error", more, err)
	}
	if got := actionOf(Decide(claim)); got != "failed: the requester's quota is used up" {
		t.Errorf("next action = %s, want a failed receipt", got)
	}
}

// A quota limits a resource, but the request specifies no amount for it. The reason for the failure
// must name that resource.
func TestQuotaRequiresAnExplicitSize(t *testing.T) {
	err := apierrors.NewForbidden(v1alpha1.Resource("manageddeployments"), "x", errors.New("quota"))
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: "quota-guests-exceeded"}, {Type: "quota-cpu-unstated"}}
	if got := overQuota(err); got != "the requester has a quota of cpu: the request must specify how much the guest needs" {
		t.Errorf("overQuota = %q, want a message that asks for the cpu", got)
	}
}
