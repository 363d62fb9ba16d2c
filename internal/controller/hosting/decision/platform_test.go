package decision

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

func TestHostsThatDifferMakeThePlatformUnknown(t *testing.T) {
	o := &v1alpha1.ComputeOffer{Spec: v1alpha1.ComputeOfferSpec{Images: []v1alpha1.OfferedImage{{Name: "debian"}}}}
	for i, step := range []struct {
		generation     int64
		host           string
		reported, want provider.Platform
	}{
		{1, "a", provider.Platform{Architecture: "amd64", Isolation: "emulated"}, provider.Platform{Architecture: "amd64", Isolation: "emulated"}},
		{1, "a", provider.Platform{Architecture: "amd64", Isolation: "vm"}, provider.Platform{Architecture: "amd64", Isolation: "vm"}},
		{1, "b", provider.Platform{Architecture: "amd64", Isolation: "emulated"}, provider.Platform{Architecture: "amd64"}},
		{1, "a", provider.Platform{Architecture: "amd64", Isolation: "vm"}, provider.Platform{Architecture: "amd64"}},
		{2, "a", provider.Platform{Architecture: "amd64", Isolation: "vm"}, provider.Platform{Architecture: "amd64", Isolation: "vm"}},
	} {
		o.Generation = step.generation
		o.Status.Platforms = Platforms(o, step.host, func(string) provider.Platform { return step.reported })
		got := o.Status.Platforms[0]
		require.Equal(t, step.want, provider.Platform{Architecture: got.Architecture, Isolation: got.Isolation}, "step %d", i)
	}
}
