package requester

import (
	"fmt"
	"slices"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// These are the reasons why a bidder's features can be unknown. Both can be temporary.
const (
	offeringUnavailable = "its offering is unavailable"
	noOffering          = "it has no offering"
)

// missingFeature explains why the given host features are not enough for a contract. It returns ""
// if they are enough. A restartToken requires no feature, because the token has no effect on a new
// guest.
func missingFeature(c *v1alpha1.ComputeContract, features []string) string {
	const lacks = "its offering lacks the feature %q, which %s requires: ask the host to upgrade, or choose another host"
	switch power := compute.RequiredPower(c); {
	case compute.RequestedWithConnections(c) && !slices.Contains(features, market.FeatureConnections):
		return fmt.Sprintf(lacks, market.FeatureConnections, "this contract")
	case slices.Contains(features, market.FeaturePower):
	case power.OnPowerOff == v1alpha1.PowerOffStop:
		return fmt.Sprintf(lacks, market.FeaturePower, "onPowerOff: Stop")
	case power.PowerState == v1alpha1.PowerStopped:
		return fmt.Sprintf(lacks, market.FeaturePower, "powerState: Stopped")
	}
	return ""
}

// requiresFeature reports whether the contract requires any feature. If it does, a bid can win only
// after the bidder's offering record has been read.
func requiresFeature(c *v1alpha1.ComputeContract) bool { return missingFeature(c, nil) != "" }

// lacksFeature returns "" if a bidder is known to have the features that the contract requires.
// Otherwise, it returns an explanation.
func (d *decider) lacksFeature(did string) string {
	switch offering, read := d.Offerings[did]; {
	case !requiresFeature(d.Contract):
		return ""
	case !read:
		return offeringUnavailable
	case offering == nil:
		return noOffering
	default:
		return missingFeature(d.Contract, offering.Features)
	}
}
