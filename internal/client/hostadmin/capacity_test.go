package hostadmin

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestACopyThatWouldFillTheOwnDiskIsRefused(t *testing.T) {
	o := &hostingv1.ComputeOffer{}
	offer, contract := HostOffer{object: o, Used: hostingv1.OfferedCapacity{Guests: new(int32(3))}}, &v1alpha1.Contract{}
	require.NoError(t, offer.CheckCopy(contract, 20<<30, false), "an earlier host reports no free space")
	o.Status.FreeStorage = map[string]resource.Quantity{"server": resource.MustParse("10Gi"), "other": resource.MustParse("9Gi")}
	require.NoError(t, offer.CheckCopy(contract, 9<<30, false))
	require.ErrorContains(t, offer.CheckCopy(contract, 10<<30, true), "--capacity guests=3")
	o.Spec.Capacity = &hostingv1.OfferedCapacity{Guests: new(int32(3))}
	require.ErrorContains(t, offer.CheckCopy(contract, 10<<30, false), "pauses all guests")
	require.NoError(t, offer.CheckCopy(contract, 10<<30, true))
}

func TestACloneThatWouldFillTheOwnDiskIsRefused(t *testing.T) {
	offer, contract := &HostOffer{object: &hostingv1.ComputeOffer{}}, &v1alpha1.Contract{}
	offer.object.Status.FreeStorage = map[string]resource.Quantity{"server": resource.MustParse("10Gi")}
	require.NoError(t, checkRoom(offer, contract, 9<<30))
	require.ErrorContains(t, checkRoom(offer, contract, 10<<30), "pauses all guests")
}
