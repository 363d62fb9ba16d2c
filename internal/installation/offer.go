package installation

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	hostingclient "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
)

// WaitForOffer waits until an offer is Ready. An unavailable PDS or relay must not keep the server
// from starting. After a timeout, WaitForOffer therefore returns a description of the problem
// instead of an error.
func WaitForOffer(ctx context.Context, server *rest.Config, offer string) (problem string, err error) {
	hosts, err := hostingclient.NewForConfig(server)
	if err != nil {
		return "", err
	}
	faulty := false
	waiting, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	err = wait.PollUntilContextCancel(waiting, readyPoll, true, func(ctx context.Context) (bool, error) {
		o, err := hosts.ComputeOffers().Get(ctx, offer, metav1.GetOptions{})
		if err != nil {
			return apierrors.IsNotFound(err), framework.IgnoreGone(err) // a user has deleted it
		}
		ready := meta.FindStatusCondition(o.Status.Conditions, hostingv1alpha1.ConditionReady)
		if ready != nil {
			problem = ": " + printable.Line(ready.Message)
		}
		if ready == nil || ready.ObservedGeneration != o.Generation {
			return false, nil
		}
		// Stop waiting if the provider is not ready, because it will not recover until someone
		// repairs the machine.
		faulty = ready.Status == metav1.ConditionFalse && meta.IsStatusConditionFalse(o.Status.Conditions, hostingv1alpha1.ConditionProviderReady)
		return ready.Status == metav1.ConditionTrue || faulty, nil
	})
	if faulty || ctx.Err() == nil && wait.Interrupted(err) {
		return "; the offer is not ready yet" + problem, nil
	}
	return "", err
}
