package decision

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// providerTimeout applies if this controller lacks the provider of a new deployment. The controller
// waits this long for another hosting controller to pick up the deployment. It then reports the
// provider as unknown. A controller that has the provider overwrites that report.
const providerTimeout = 5 * time.Second

// WithoutProvider returns the decision for a controller that lacks the deployment's provider. It
// reads only o.Deployment, o.Since and o.Now.
func WithoutProvider(o *Observed) Decision {
	d := o.Deployment
	out := Decision{Do: Wait, Status: *d.Status.DeepCopy()}
	deleting := d.DeletionTimestamp != nil && slices.Contains(d.Finalizers, v1alpha1.FinalizerGuests)
	untouched := d.Status.FencingToken == 0 && len(d.Status.Guests) == 0
	var timeout time.Duration
	switch {
	case deleting && untouched && d.Status.DiagnosticCode == provider.CodeProviderUnknown:
		out.Do = RemoveFinalizer
		return out
	case untouched && meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionReady) == nil:
		timeout = providerTimeout
	case deleting && untouched && d.Status.DiagnosticCode != provider.CodeLedgerMissing:
		timeout = time.Minute // another controller has responded before
	case deleting && d.Status.DiagnosticCode == "":
		timeout = hostTimeout
	default:
		return out
	}
	if at := o.Since.Add(timeout); o.Now.Before(at) {
		out.RequeueAt = at
		return out
	}
	out.Status.DiagnosticCode, out.Changed = provider.CodeProviderUnknown, true
	out.ready(o)
	return out
}
