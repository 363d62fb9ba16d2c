package client

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// OfferFault says why one of this installation's offers cannot start a guest, or returns "". A request knows only the
// public code of that fault, and the offer has its cause and remedy.
func (c *Client) OfferFault(ctx context.Context, guest *v1alpha1.ComputeContractSpec) string {
	offers, err := c.Hosting.ComputeOffers().List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return "" // A tenant may not read offers.
	}
	for i := range offers.Items {
		o := &offers.Items[i]
		ready := meta.FindStatusCondition(o.Status.Conditions, hostingv1.ConditionProviderReady)
		if ready != nil && ready.Status == metav1.ConditionFalse && compute.Permits(guest, o.Status.DID) {
			return fmt.Sprintf("computeoffer/%s cannot start guests: %s", o.Name, printable.Line(ready.Message))
		}
	}
	return ""
}

// offerFaultLine returns the OfferFault of the first contract that has found no host, as a line to append to an error.
func (c *Client) offerFaultLine(ctx context.Context, d *Deployment) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	for _, status := range d.Status.Contracts {
		declared := d.Declared(status.Name)
		asked := status.Phase == v1alpha1.ContractPhaseRequesting || status.Phase == v1alpha1.ContractPhaseFailed
		if declared == nil || !asked || status.Winner != "" {
			continue
		}
		if fault := c.OfferFault(ctx, declared.GuestSpec()); fault != "" {
			return "\n  " + fault
		}
		break
	}
	return ""
}
