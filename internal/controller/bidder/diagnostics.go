package bidder

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// These diagnostic codes affect how long the bidder waits for a new guest.
const (
	codeImageDownloading = "ImageDownloading"
	codeHostDiskFull     = "HostDiskFull"
	codeStopsAtOnce      = "StopsAtOnce"
	codeProviderFailed   = "ProviderFailed"
)

// causes maps each diagnostic code to an explanation for requesters. The explanations are public,
// so they are fixed texts. They never include the message of a provider or of a condition.
var causes = map[string]string{
	codeImageDownloading:    "the host is preparing the image",
	codeHostDiskFull:        "the host's disk is full",
	codeStopsAtOnce:         "the guest stops as soon as it starts: choose another image or size, or ask the host to check the guest's log",
	codeProviderFailed:      "the host cannot start the guest: ask the host to check its log",
	codeProviderUnknown:     "the host's provider is not running: ask the host to start it",
	codeDiskNotKept:         "the disk's period has passed, the host has deleted it, or another guest has it",
	codePortTaken:           "a port in the contract is already in use on this host: declare another one",
	"HostDiskReadOnly":      "the host's disk is read-only: ask the host to repair it",
	"HypervisorUnavailable": "the host cannot run virtual machines: ask the host to check its log",
	"ImageUnavailable":      "the host cannot download the image: choose another image, or try again later",
	"HostLost":              "the guest's machine does not respond: ask the host to check it",
	"ImageUnknown":          "the host cannot load the image: choose another image, or ask the host to fix this one",
	"LedgerMissing":         "the host's storage is unavailable: ask the host to check it",
	"NoRoom":                "the host does not have enough capacity: request a smaller guest, or try again later",
	"RegionUnknown":         "the host's offer names a region that it does not have: ask the host to correct the offer",
	"SandboxUnavailable":    "the host cannot isolate guests: ask the host to check its log",
	"TenantRefused":         "the host does not run guests for this account: ask the host to allow it",
}

// retriedCodes are the codes of provider calls that have failed and are retried.
var retriedCodes = []string{codeProviderFailed, codeHostDiskFull, "HostDiskReadOnly", "HypervisorUnavailable", "ImageUnavailable", "ImageUnknown", "SandboxUnavailable"}

// providerRetryTimeout is how long a provider may fail to start a new guest before the claim fails.
const providerRetryTimeout = 30 * time.Second

// maxDelayReason limits the length of the reason for a delay. A receipt's reason can have 1024
// bytes, and the limit leaves space for an ellipsis.
const maxDelayReason = 1000

// Warning is a problem of the host that an offer reports in a condition, such as weak isolation or
// a full disk.
type Warning struct{ Reason, Message string }

// delayReason returns a public explanation of why a new guest is not running yet, or "". It applies
// only to a guest that has not been handed over to the requester.
func delayReason(d *v1alpha1.ManagedDeployment) string {
	if cause := causes[d.Status.DiagnosticCode]; cause != "" {
		return cause
	}
	if c := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionBooted); c != nil && c.Status == metav1.ConditionFalse {
		return printable.Truncate(c.Message, maxDelayReason)
	}
	return ""
}

// failureReason returns the public reason for a deployment that cannot run.
func failureReason(d *v1alpha1.ManagedDeployment, held bool) string {
	code := d.Status.DiagnosticCode
	why := "the guest can't be run: " + code
	switch {
	case code == codePortTaken && d.Spec.KeptDisk != "":
		return why + " (one of its ports is in use on this host: release the guest that uses it)"
	case causes[code] == "", held && code != codePortTaken && code != codeDiskNotKept:
		return why // The reason in a held receipt is compared with the stored one, so it must not change.
	}
	return why + " (" + causes[code] + ")"
}

// startDeadline returns the time at which the bidder gives up if a guest keeps failing to start.
// The requester can then try another host. The result is the zero time if the guest is not failing,
// or if its disk may contain data.
func (s *Observed) startDeadline() time.Time {
	d := s.Deployment
	if d == nil || s.Receipt == nil || s.Receipt.Value.State != market.ReceiptClaimed || s.mayHoldData(d) || d.DeletionTimestamp != nil ||
		slices.ContainsFunc(d.Status.Guests, func(g v1alpha1.GuestStatus) bool { return len(g.SSHHostKeys) > 0 }) {
		return time.Time{}
	}
	switch code := d.Status.DiagnosticCode; {
	case code == codeStopsAtOnce:
		return s.Now
	case slices.Contains(retriedCodes, code) && d.Status.ObservedGeneration == 0:
		return d.CreationTimestamp.Add(providerRetryTimeout)
	}
	return time.Time{}
}

// isolationOf returns the warning of a deployment's provider, or the zero value.
func isolationOf(d *v1alpha1.ManagedDeployment) Warning {
	if c := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionIsolated); c != nil && c.Status == metav1.ConditionFalse {
		return Warning{c.Reason, c.Message}
	}
	return Warning{}
}

// setIsolated sets the Isolated condition of an offer. If the provider runs in another process, the
// bidder cannot get the provider's warning directly. It then reads the warning from the status of
// the offer's guests.
func (r *Environment) setIsolated(k Key, o *v1alpha1.ComputeOffer, s *v1alpha1.ComputeOfferStatus) {
	w, from := Warning{}, ""
	if r.Warning != nil {
		w = r.Warning(o.Spec.Provider)
	}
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
