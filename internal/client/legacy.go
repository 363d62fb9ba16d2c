package client

import (
	"cmp"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The controllers of earlier releases write no status.states. This file derives the same facts from
// their conditions. No other file reads a message.

// legacyRequest derives the reason and the message for the only contract of a deployment, while it has no guest.
func legacyRequest(d *Deployment) *v1alpha1.GuestStatus {
	_, obstacle, _ := strings.Cut(d.ConditionMessage(v1alpha1.ConditionReady), GuestContract+" (")
	status := &v1alpha1.GuestStatus{Message: strings.TrimSuffix(obstacle, ")")}
	if strings.HasPrefix(obstacle, "no bidders are allowed") {
		status.Reason = v1alpha1.ReasonNobodyAsked
	}
	return status
}

// legacyNoOffering derives status.attempt.noOffering for a request with one bidder.
func legacyNoOffering(cc *v1alpha1.ComputeContract, bidderFound *metav1.Condition) bool {
	return len(cc.Spec.BidderDIDs) == 1 && strings.HasSuffix(bidderFound.Message, "it has no offering")
}

// addLegacyHandover adds the progress of a move to a status that was derived from conditions.
func (v *guestView) addLegacyHandover(status *v1alpha1.GuestStatus) {
	if v.Deployment.Status.StateOf(v.Contract) != nil || status.State != v1alpha1.GuestMoving || v.Replacement == nil {
		return
	}
	switch progress, err := handoverOf(v.pair()); {
	case err != nil:
		status.State, status.Message = v1alpha1.GuestMoveBlocked, err.Error()
	case progress.Blocked:
		status.State, status.Message = v1alpha1.GuestMoveBlocked, progress.Obstacle
	default:
		status.Message = cmp.Or(progress.Obstacle, progress.Step)
	}
}
