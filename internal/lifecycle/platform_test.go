package lifecycle

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestThePlatformOnlyChoosesAHost(t *testing.T) {
	d := &Deployment{}
	original := v1alpha1.Contract{VMName: "web", BidderDIDs: []string{"did:web:a.example"}, Image: "debian"}
	const released = "9b6680d12d28eec3e441f803bb22995efc3697aef392fd10019980a6b835b966" // as computed by 7fcff242
	require.Equal(t, released, fingerprint(contractSpec(d, &original)))
	container := &v1alpha1.GuestPlatform{Architecture: "amd64", Isolation: "container"}
	for _, c := range []struct {
		architecture, isolation string
		guest                   *v1alpha1.GuestPlatform
		keeps                   bool
	}{
		{"arm64", "vm", nil, true},
		{"amd64", "", container, true},
		{"arm64", "", container, false},
		{"", "vm", container, false},
		{"", "vm", &v1alpha1.GuestPlatform{Isolation: "emulated"}, false},
		{"arm64", "vm", &v1alpha1.GuestPlatform{Isolation: "vm"}, true},
	} {
		edited := original
		edited.Architecture, edited.Isolation = c.architecture, c.isolation
		require.Equal(t, original.Recipient(), edited.Recipient())
		require.Equal(t, original.GuestSpec().Baseline(), edited.GuestSpec().Baseline())

		cc := &v1alpha1.ComputeContract{Spec: *contractSpec(d, &original)}
		cc.Annotations = map[string]string{v1alpha1.AnnotationRequested: released}
		require.False(t, upToDate(d, &edited, cc), "a request without a host must follow the edit")
		cc.Status = v1alpha1.ComputeContractStatus{
			Phase: v1alpha1.ComputeHeld, Winner: "did:web:a.example", Receipt: &v1alpha1.ContractReceipt{}, Platform: c.guest,
		}
		require.Equal(t, c.keeps, upToDate(d, &edited, cc), "%+v", c)
	}
}
