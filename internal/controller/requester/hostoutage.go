package requester

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var hostOutages = map[string]string{
	v1alpha1.ReasonDirectoryUnavailable: "the directory that serves the host's DID document does not answer",
	v1alpha1.ReasonPeerPDSUnavailable:   "the host's PDS does not answer",
	v1alpha1.ReasonPeerInactive:         "the host's account is inactive or gone",
}

// reportHostOutage sets the condition ReceiptReadable, which is absent until its first fault.
func (d *decider) reportHostOutage() {
	if d.HostOutage == "" {
		if d.ReceiptRead || d.InvalidReceipt {
			d.recovered(v1alpha1.ConditionReceiptReadable, v1alpha1.ReasonReceiptRead)
		}
		return
	}
	d.setCondition(v1alpha1.ConditionReceiptReadable, metav1.ConditionFalse, d.HostOutage,
		hostOutages[d.HostOutage]+", so the guest's start, end and power changes cannot be confirmed")
	// No event announces the end of an outage that the stream has not noticed.
	since := condition(d.status.Conditions, v1alpha1.ConditionReceiptReadable).LastTransitionTime.Time
	d.requeueBy(d.Now.Add(max(time.Minute, d.Now.Sub(since)/10)))
}
