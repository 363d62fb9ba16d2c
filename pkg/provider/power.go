package provider

import (
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// These reasons explain why a guest is in the phase Stopped. ReasonPoweredOff is also used in the
// phase Ended.
const (
	ReasonStopped    = "Stopped"
	ReasonSuspended  = "Suspended"
	ReasonPoweredOff = "PoweredOff"
	// ReasonPowerCut replaces ReasonStopped if the guest did not shut down in time, so that the
	// provider had to force it off.
	ReasonPowerCut = "PowerCut"
)

// Power is the power request of a plan. It applies to all guests, and its zero value is the default.
//
// A power request is desired state. A restart is a changed token instead of a command, so it survives outages and
// repeated deliveries. The ledger records a stop or a new boot before the provider sends any signal, and a power-off
// counts only for the boot in which it happened. A shutdown that the provider has caused therefore cannot end the
// guest, even after a crash.
type Power struct {
	// Stopped is true if the tenant has stopped the guests.
	Stopped bool `json:"stopped,omitempty"`
	// Suspension is the reason why the host has suspended the guests, or empty.
	Suspension string `json:"suspension,omitempty"`
	// RestartToken restarts the guests when it changes. [Ledger.SetPlan] detects the change.
	RestartToken string `json:"restartToken,omitempty"`
	// StopOnPowerOff selects the phase of a guest that powers itself off: Stopped if it is true,
	// and Ended otherwise.
	StopOnPowerOff bool `json:"stopOnPowerOff,omitempty"`
}

func powerOf(spec *v1alpha1.ManagedDeploymentSpec) Power {
	p := Power{Stopped: spec.PowerState == v1alpha1.PowerStopped, RestartToken: spec.RestartToken, StopOnPowerOff: spec.OnPowerOff == v1alpha1.PowerOffStop}
	if spec.Suspension != nil {
		p.Suspension = spec.Suspension.Reason
	}
	return p
}

// CopyTo writes this power request to a spec, so that NewPlan derives the same request from that
// spec.
func (p Power) CopyTo(spec *v1alpha1.ManagedDeploymentSpec) {
	spec.PowerState, spec.RestartToken, spec.OnPowerOff, spec.Suspension = "", p.RestartToken, "", nil
	if p.Stopped {
		spec.PowerState = v1alpha1.PowerStopped
	}
	if p.StopOnPowerOff {
		spec.OnPowerOff = v1alpha1.PowerOffStop
	}
	if p.Suspension != "" {
		spec.Suspension = &v1alpha1.Suspension{Reason: p.Suspension}
	}
}

// Off reports whether the guests must not run.
func (p Power) Off() bool { return p.Stopped || p.Suspension != "" }

// Reason returns the reason to report for a guest that is stopped because p.Off() is true.
func (p Power) Reason() string {
	if p.Suspension != "" {
		return ReasonSuspended
	}
	return ReasonStopped
}

// boots reports whether a new boot begins when p replaces the given previous power request.
func (p Power) boots(last Power) bool { return !p.Off() && (last.Off() || p.restarts(last)) }

func (p Power) restarts(last Power) bool {
	return p.RestartToken != "" && p.RestartToken != last.RestartToken
}

// DropsPrecaution reports whether a plan turns off a precautionary StopOnPowerOff. An undeleted
// guest gets that setting for its first boot, so that the guest does not end again if it powers
// itself off.
//
// If the result is true and the guest has not powered itself off, clear l.StopOnPowerOff before you
// call [Ledger.SetPlan]. The change then takes effect immediately, and not only at the next boot.
func (l *Ledger) DropsPrecaution(plan *Plan) bool {
	next := plan.Power
	return l.StopIsPrecaution && l.Plan != nil && !next.StopOnPowerOff && !next.Off() && !next.boots(l.Plan.Power)
}

// SetPlan stores the plan of an Apply call in the ledger. It begins a new boot if the plan starts
// or restarts the guests.
//
// Persist the ledger before you signal any guest to shut down. Otherwise, after a crash, it could
// appear that the guest had powered itself off, and the guest's disk would be deleted.
func (l *Ledger) SetPlan(generation int64, plan *Plan) error {
	fingerprint, err := Fingerprint(plan)
	if err != nil {
		return err
	}
	if l.Plan != nil && plan.Power.boots(l.Plan.Power) {
		// A guest is starting. Clear l.StopOnPowerOff only if the previous plan had already turned
		// the setting off. One plan alone must not clear the field, because a spec from a restored
		// backup can both turn the setting off and start the guests. The end of a suspension does
		// not clear the field either, because the tenant did not ask to start the guest.
		if last := l.Plan.Power; !last.StopOnPowerOff && (last.Stopped || plan.Power.restarts(last)) {
			l.StopOnPowerOff = false
		}
		l.Boot++
		l.StopIsPrecaution = false
	}
	l.StopIsPrecaution = l.StopIsPrecaution && plan.Power.StopOnPowerOff
	l.StopOnPowerOff = l.StopOnPowerOff || plan.Power.StopOnPowerOff
	l.Applied = l.Applied && l.Fingerprint == fingerprint
	l.Generation, l.Fingerprint, l.Plan = generation, fingerprint, plan
	return nil
}

// PoweredOff returns the phase and the reason of a guest that has powered off during the current boot.
func (l *Ledger) PoweredOff() (phase v1alpha1.GuestPhase, reason string) {
	switch {
	case l.Plan.Power.Off():
		return v1alpha1.GuestStopped, l.Plan.Power.Reason()
	case l.StopOnPowerOff:
		return v1alpha1.GuestStopped, ReasonPoweredOff
	}
	return v1alpha1.GuestEnded, ReasonPoweredOff
}
