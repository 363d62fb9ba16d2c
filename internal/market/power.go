package market

import (
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// FeaturePower is a feature that an offering record can list. It means that the bidder applies the
// power requests in awards.
const FeaturePower = "power"

// FeatureConnections means that the agents of the bidder's new guests support private connections.
const FeatureConnections = "connections"

// These are the values of stop.cause in a receipt.
const (
	StoppedByRequester = "requester"
	StoppedByGuest     = "guest"
	StoppedByHost      = "host"
)

// ReadPower converts a power request from its record form, which may be nil.
func ReadPower(r *socialweb.MarketAward_Power) (p v1alpha1.AwardPower) {
	if r == nil {
		return p
	}
	if ptr.Deref(r.Stopped, false) {
		p.PowerState = v1alpha1.PowerStopped
	}
	if ptr.Deref(r.StopOnPowerOff, false) {
		p.OnPowerOff = v1alpha1.PowerOffStop
	}
	p.RestartToken = ptr.Deref(r.RestartToken, "")
	return p
}

// PowerRecord converts a power request to its record form. It returns nil for the default request,
// so that the records of guests without a power request stay unchanged.
func PowerRecord(p v1alpha1.AwardPower) *socialweb.MarketAward_Power {
	var r socialweb.MarketAward_Power
	if p.PowerState == v1alpha1.PowerStopped {
		r.Stopped = new(true)
	}
	if p.OnPowerOff == v1alpha1.PowerOffStop {
		r.StopOnPowerOff = new(true)
	}
	if p.RestartToken != "" {
		r.RestartToken = &p.RestartToken
	}
	if r == (socialweb.MarketAward_Power{}) {
		return nil
	}
	return &r
}
