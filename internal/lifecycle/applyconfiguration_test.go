package lifecycle

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The apply configuration contains every field that a contract declares.
func TestApplyConfigurationHasEveryField(t *testing.T) {
	t.Parallel()
	d := &Deployment{Kind: KindInfra}
	d.Spec.Contracts = []v1alpha1.Contract{{
		Name: "a", VMName: "vm", BidderDIDs: []string{"did:web:a.example"}, DenyBidderDIDs: []string{"did:web:b.example"},
		SSHAuthorizedKeys: []string{"ssh-ed25519 AAAA"}, UserData: "#!/bin/sh", Policy: "prefer", PolicyArgs: []string{"x"},
		VMReadyTimeoutSec: new(int32(7)), Image: "debian", Architecture: "arm64", Isolation: "vm",
		Ports:     []v1alpha1.ContractPort{{Name: "web", Port: 80}},
		Resources: &v1alpha1.ComputeResources{CPU: new(resource.MustParse("2"))}, Data: &v1alpha1.ContractData{Prepare: "#!/bin/sh"},
	}}
	d.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "a", SecretRef: v1alpha1.SecretReference{Name: "tls"}}}
	want := contractSpec(d, &d.Spec.Contracts[0])
	want.SetPower(v1alpha1.AwardPower{PowerState: v1alpha1.PowerStopped, RestartToken: "1", OnPowerOff: v1alpha1.PowerOffStop})
	want.KeepSeconds = new(int32(60))
	want.Data = &v1alpha1.ContractData{
		Paths: []string{"/srv"}, EverySeconds: new(int32(1)), KeepDays: new(int32(2)), MaxPauseSeconds: new(int32(3)), MaxSize: new(resource.MustParse("4Gi")), From: v1alpha1.FromNone,
		Prepare: "#!/bin/sh", Exclude: []string{"/srv/a"}, RestoreToken: "1",
	}
	want.Backup = &v1alpha1.BackupLocation{Repository: "web/a", SecretRef: &v1alpha1.SecretReference{Name: "s3"}, Latest: "0123abcd", FromApplied: true}
	want.DataRole = v1alpha1.DataStandby
	raw, err := json.Marshal(ApplyConfiguration(d, &Action{Do: Create, Contract: "a", Name: "c", Spec: want}, false).Spec)
	if err != nil {
		t.Fatal(err)
	}
	var got v1alpha1.ComputeContractSpec
	if err := json.Unmarshal(raw, &got); err != nil {
		t.Fatal(err)
	}
	if !equality.Semantic.DeepEqual(&got, want) {
		t.Errorf("applied spec = %s, want %+v", raw, want)
	}
	// Fail if the spec has a new field that this test does not set.
	for i, v := 0, reflect.ValueOf(*want); i < v.NumField(); i++ {
		name := v.Type().Field(i).Name
		if v.Field(i).IsZero() && !slices.Contains([]string{"Release", "TTLSecondsAfterFinished", "Checks"}, name) {
			t.Errorf("%s isn't tested", name)
		}
	}
}
