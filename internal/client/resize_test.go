package client

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/units"
	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestLimitBelowTheNewestBackupWarns(t *testing.T) {
	infra := &v1alpha1.Infra{}
	infra.Spec.Contracts = []v1alpha1.Contract{{Name: "db", Data: &v1alpha1.ContractData{}}}
	infra.Status.Data = []v1alpha1.ContractDataStatus{{Contract: "db", Backups: []v1alpha1.Backup{{Size: 5 << 30}}}}
	for limit, want := range map[int64]string{20 << 20: "--max-backup-size 10Gi$", 20 << 30: "^$"} {
		var warning string
		DeclaredGuest{view.AsDeployment(infra), "db"}.Resized(Size{MaxBackupSize: units.Bytes(limit)}, func(text string) { warning = text })
		require.Regexp(t, want, warning)
	}
}

func TestACopyThatWouldFillTheOwnDiskIsRefused(t *testing.T) {
	o := &hostingv1.ComputeOffer{}
	offer, contract := HostOffer{object: o, Used: hostingv1.OfferedCapacity{Guests: new(int32(3))}}, &v1alpha1.Contract{}
	require.NoError(t, offer.checkCopy(contract, 20<<30, false), "an earlier host reports no free space")
	o.Status.FreeStorage = map[string]resource.Quantity{"server": resource.MustParse("10Gi"), "other": resource.MustParse("9Gi")}
	require.NoError(t, offer.checkCopy(contract, 9<<30, false))
	require.ErrorContains(t, offer.checkCopy(contract, 10<<30, true), "--capacity guests=3")
	o.Spec.Capacity = &hostingv1.OfferedCapacity{Guests: new(int32(3))}
	require.ErrorContains(t, offer.checkCopy(contract, 10<<30, false), "pauses all guests")
	require.NoError(t, offer.checkCopy(contract, 10<<30, true))
}

func TestACloneThatWouldFillTheOwnDiskIsRefused(t *testing.T) {
	offer, contract := &HostOffer{object: &hostingv1.ComputeOffer{}}, &v1alpha1.Contract{}
	offer.object.Status.FreeStorage = map[string]resource.Quantity{"server": resource.MustParse("10Gi")}
	require.NoError(t, checkRoom(offer, contract, 9<<30))
	require.ErrorContains(t, checkRoom(offer, contract, 10<<30), "pauses all guests")
}
