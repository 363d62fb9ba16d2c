package bidder

import (
	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	socialwebv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// powerOf returns the power request of a deployment, without default values.
func powerOf(d *v1alpha1.ManagedDeployment) socialwebv1alpha1.AwardPower {
	return market.ReadPower(market.PowerRecord(socialwebv1alpha1.AwardPower{
		PowerState: socialwebv1alpha1.PowerState(d.Spec.PowerState), RestartToken: d.Spec.RestartToken, OnPowerOff: socialwebv1alpha1.PowerOffPolicy(d.Spec.OnPowerOff),
	}))
}

// withPower returns a copy of a deployment with an award's power request.
func withPower(d *v1alpha1.ManagedDeployment, award *socialweb.MarketAward) *v1alpha1.ManagedDeployment {
	p := market.ReadPower(award.Power)
	d = d.DeepCopy()
	d.Spec.PowerState, d.Spec.RestartToken, d.Spec.OnPowerOff = v1alpha1.PowerState(p.PowerState), p.RestartToken, v1alpha1.PowerOffPolicy(p.OnPowerOff)
	return d
}

// powerOutdated reports whether the award contains a power request that has not been copied to the
// deployment. It returns false if the award is missing or unreadable. It also returns false until
// a rebuild from the ledger is complete.
func (s *Observed) powerOutdated() bool {
	award := s.Remote.Award
	return award != nil && market.Same(award.Value.Bid, s.bidOf()) && !rebuildPending(s.Deployment) &&
		market.ReadPower(award.Value.Power) != powerOf(s.Deployment)
}

// powerMayDiffer is like powerOutdated, but takes an award from a list response. The result is only
// a hint, because a list response has no cryptographic proof.
func powerMayDiffer(record *atproto.Record, d *v1alpha1.ManagedDeployment) bool {
	award, err := market.Decode[socialweb.MarketAward](lexicons.MarketAward, record)
	return err == nil && market.ReadPower(award.Power) != powerOf(d)
}

// reasonPowerCut has the same value as provider.ReasonPowerCut.
const reasonPowerCut = "PowerCut"

// stopCauses maps the reason of a Stopped guest to stop.cause in its receipt.
var stopCauses = map[string]string{
	socialwebv1alpha1.ReasonStopped:    market.StoppedByRequester,
	reasonPowerCut:                     market.StoppedByRequester,
	socialwebv1alpha1.ReasonPoweredOff: market.StoppedByGuest,
	socialwebv1alpha1.ReasonSuspended:  market.StoppedByHost,
}

// describePower copies the deployment's power request to the receipt, as a confirmation. The guest
// must be Running or Stopped. If the provider has not applied the request yet, the receipt stays
// unchanged.
func describePower(r *socialweb.MarketReceipt, d *v1alpha1.ManagedDeployment) {
	if d.Status.ObservedGeneration != d.Generation || d.Status.DiagnosticCode == codeLedgerAhead {
		return
	}
	r.Power, r.Stop = market.PowerRecord(powerOf(d)), nil
	if g := &d.Status.Guests[0]; g.Phase == v1alpha1.GuestStopped {
		r.Stop = &socialweb.MarketReceipt_Stop{Cause: stopCauses[g.Reason]}
		if d.Spec.Suspension != nil {
			r.Stop.Reason = &d.Spec.Suspension.Reason
		} else if g.Reason == reasonPowerCut {
			r.Stop.Reason = new("the guest did not shut down in time, so its power was cut")
		}
	}
}
