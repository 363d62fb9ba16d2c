package deployment

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

func TestUserDataWarnings(t *testing.T) {
	t.Parallel()
	const userData = "#cloud-config\nswap: {}\n"
	got := userDataWarnings(&socialweb.InfraSpec{Contracts: []socialweb.Contract{
		{}, {UserData: userData}, {UserData: userData + "pakages: []", Image: "https://example.com/debian.qcow2"},
	}})
	want := []string{
		"spec.contracts[1].userData: a guest without cloud-init ignores swap: use a virtual machine with a cloud image, or runcmd",
		`spec.contracts[2].userData: unknown cloud-config key "pakages" is ignored: did you mean "packages"?`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestMountOverDataIsRefused(t *testing.T) {
	t.Parallel()
	for mounts, want := range map[string]int{
		"[[vdb, /srv/db]]": 1, "[[vdb, /srv/, ext4]]": 1, "[[vdb, /srv/d]]": 0, "[[vdb, null], [vdc], [vdd, ''], x]": 0, "7": 0,
	} {
		got := hiddenData(&socialweb.InfraSpec{Contracts: []socialweb.Contract{{
			UserData: "#cloud-config\nmounts: " + mounts, Image: "https://example.com/debian.qcow2", Data: &socialweb.ContractData{Paths: []string{"/srv/db"}},
		}}}, &socialweb.InfraSpec{})
		if len(got) != want {
			t.Errorf("mounts %s: errors = %q, want %d", mounts, got, want)
		}
	}
}
