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

// refusing is a server that takes no deployment.
type refusing struct {
	API
	err error
}

func (r refusing) Create(context.Context, string, *v1alpha1.ManagedDeployment) error { return r.err }

// A requester whose quota is used up is told at once. Any other refusal may be over soon.
func TestOverQuota(t *testing.T) {
	claim := request().withBid(t)
	claim = claim.award(&claim.Bid.Ref).stand(t)
	act := func(err error) (bool, error) {
		return NewReconciler(&Environment{API: refusing{err: err}, Clock: clock.RealClock{}}).requestReconciler.apply(t.Context(), Key{}, claim, Decide(claim), nil)
	}
	forbidden := apierrors.NewForbidden(v1alpha1.Resource("manageddeployments"), "x", errors.New("no right"))
	if more, err := act(forbidden); more || err == nil {
		t.Errorf("without a right: %t, %v", more, err)
	}
	forbidden.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: "quota-guests-exceeded"}}
	if more, err := act(forbidden); !more || err != nil {
		t.Errorf("over the quota: %t, %v", more, err)
	}
	if got := did(Decide(claim)); got != "failed: the requester's quota is used up" {
		t.Errorf("then: %s", got)
	}
}

// A request that doesn't say how large the guest is, where that is bounded, is told so.
func TestQuotaOfWhatIsNotSaid(t *testing.T) {
	err := apierrors.NewForbidden(v1alpha1.Resource("manageddeployments"), "x", errors.New("quota"))
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: "quota-guests-exceeded"}, {Type: "quota-cpu-unstated"}}
	if got := overQuota(err); got != "the requester has a quota of cpu: the request must specify how much the guest needs" {
		t.Error(got)
	}
}
