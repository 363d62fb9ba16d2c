package requester

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Each step in finding a guest produces one Event. If the user must act, the Event is a warning
// that includes the reason. An unchanged status produces no Event.
func TestEvents(t *testing.T) {
	t.Parallel()
	state := func(conditions ...metav1.Condition) *v1alpha1.ComputeContract {
		return &v1alpha1.ComputeContract{Status: v1alpha1.ComputeContractStatus{
			Winner: "did:web:hugo.test", Endpoint: "192.0.2.1:22", Conditions: conditions,
			Attempt: &v1alpha1.ContractAttempt{RFP: v1alpha1.RecordReference{URI: "at://did:web:alice.test/rfp/1"}},
		}}
	}
	found := func(reason, message string) metav1.Condition {
		return metav1.Condition{Type: v1alpha1.ConditionBidderFound, Reason: reason, Message: message}
	}
	awarded := found(v1alpha1.ReasonAwarded, "")
	for _, test := range []struct {
		was, is *v1alpha1.ComputeContract
		want    string
	}{
		{state(), state(found(v1alpha1.ReasonAsking, "")), "Normal Asking requested bids with at://did:web:alice.test/rfp/1"},
		{state(found(v1alpha1.ReasonAsking, "")), state(found(v1alpha1.ReasonNoBid, "no bids have been received")), "Warning NoBid no bids have been received"},
		{state(found(v1alpha1.ReasonNoBid, "no bids have been received")), state(awarded), "Normal Awarded accepted the bid from did:web:hugo.test"},
		{state(awarded), state(awarded), ""},
		{state(awarded), state(found(v1alpha1.ReasonHeld, "")), "Normal Held the guest is running at 192.0.2.1:22, hosted by did:web:hugo.test"},
	} {
		recorder := events.NewFakeRecorder(10)
		recordEvents(recorder, klog.Background(), test.was, test.is)
		close(recorder.Events)
		if got := <-recorder.Events; got != test.want {
			t.Errorf("Event = %q, want %q", got, test.want)
		}
	}
}
