package provider

import (
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// These are the reasons of a Stopped guest. ReasonPoweredOff is also the reason of an Ended guest.
const (
	ReasonStopped    = "Stopped"
	ReasonSuspended  = "Suspended"
	ReasonPoweredOff = "PoweredOff"
	// ReasonPowerCut replaces ReasonStopped if the guest did not shut down in time and was powered off.
	ReasonPowerCut = "PowerCut"
)

// Power is the power request of a plan. It applies to all guests, and its zero value is the default.
type Power struct {
	// Stopped is true if the tenant has stopped the guests.
	Stopped bool `json:"stopped,omitempty"`
	// Suspension is the reason why the host has suspended the guests, or empty.
	Suspension string `json:"suspension,omitempty"`
	// RestartToken restarts the guests when it changes. [Ledger.SetPlan] detects the change.
	RestartToken string `json:"restartToken,omitempty"`
	// StopOnPowerOff is true if a guest that powers itself off is Stopped instead of Ended.
	StopOnPowerOff bool `json:"stopOnPowerOff,omitempty"`
}

func powerOf(spec *v1alpha1.ManagedDeploymentSpec) Power {
	p := Power{Stopped: spec.PowerState == v1alpha1.PowerStopped, RestartToken: spec.RestartToken, StopOnPowerOff: spec.OnPowerOff == v1alpha1.PowerOffStop}
	if spec.Suspension != nil {
		p.Suspension = spec.Suspension.Reason
	}
	return p
}

// CopyTo sets the fields of a spec from which NewPlan produces this request.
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

// Reason returns the reason of a guest that is Stopped because Off is true.
func (p Power) Reason() string {
	if p.Suspension != "" {
		return ReasonSuspended
	}
	return ReasonStopped
}

// boots reports whether p begins a new boot when it follows last.
func (p Power) boots(last Power) bool { return !p.Off() && (last.Off() || p.restarts(last)) }

func (p Power) restarts(last Power) bool {
	return p.RestartToken != "" && p.RestartToken != last.RestartToken
}

// DropsPrecaution reports whether a plan clears the StopOnPowerOff setting that was applied to an
// undeleted guest as a precaution. If it does, and the guest has not powered itself off, clear
// l.StopOnPowerOff before you call [Ledger.SetPlan], so that the change takes effect at once.
func (l *Ledger) DropsPrecaution(plan *Plan) bool {
	next := plan.Power
	return l.StopIsPrecaution && l.Plan != nil && !next.StopOnPowerOff && !next.Off() && !next.boots(l.Plan.Power)
}

// SetPlan records the plan of an Apply call, and begins a new boot if the plan starts or restarts the
// guests. Persist the ledger before you signal any guest. Otherwise a crash could make the resulting
// shutdown look like the guest's own power-off, which deletes its disk.
func (l *Ledger) SetPlan(generation int64, plan *Plan) error {
	fingerprint, err := Fingerprint(plan)
	if err != nil {
		return err
	}
	if l.Plan != nil && plan.Power.boots(l.Plan.Power) {
		// StopOnPowerOff is cleared only if an earlier plan has already dropped it, because a
		// restored backup can drop it and start the guests in a single plan. The end of a
		// suspension does not count as a start, because the tenant did not request it.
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
