package bidder

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Diagnostic codes that the requester of a new guest is told about.
const (
	codeImageDownloading = "ImageDownloading"
	codeHostDiskFull     = "HostDiskFull"
)

// maxDelayReason leaves space for an ellipsis in the 1024 bytes of a receipt's reason.
const maxDelayReason = 1000

// Warning explains why a provider's guests are not fully isolated from their host.
type Warning struct{ Reason, Message string }

// delayReason returns why a guest that was never handed over is not running yet, or "". The reason is public.
func delayReason(d *v1alpha1.ManagedDeployment) string {
	switch d.Status.DiagnosticCode {
	case codeImageDownloading:
		return "the host is downloading the image"
	case codeHostDiskFull:
		return "the host's disk is full"
	}
	if c := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionBooted); c != nil && c.Status == metav1.ConditionFalse {
		return printable.Truncate(c.Message, maxDelayReason)
	}
	return ""
}

// isolationOf returns the warning of a deployment's provider, or the zero value.
func isolationOf(d *v1alpha1.ManagedDeployment) Warning {
	if c := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionIsolated); c != nil && c.Status == metav1.ConditionFalse {
		return Warning{c.Reason, c.Message}
	}
	return Warning{}
}

// setIsolated sets the Isolated condition of an offer. If the provider runs in another process, only its
// guests reveal a warning.
func (r *Environment) setIsolated(k Key, o *v1alpha1.ComputeOffer, s *v1alpha1.ComputeOfferStatus) {
	w, from := r.Warnings[o.Spec.Provider], ""
	if w.Reason == "" {
		for _, d := range r.API.Guests(k) {
			if found := isolationOf(d); found.Reason != "" && (from == "" || d.Name < from) { // the smallest name keeps the message stable
				w, from = found, d.Name
			}
		}
	}
	if w.Reason == "" {
		meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionIsolated)
		return
	}
	meta.SetStatusCondition(&s.Conditions, metav1.Condition{
		Type: v1alpha1.ConditionIsolated, Status: metav1.ConditionFalse, Reason: w.Reason, Message: w.Message, ObservedGeneration: o.Generation,
	})
}
