package decision

import (
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Platforms returns an offer's status.platforms after a host's provider has described each image. Several hosts
// can run the same provider. A value in which they differ stays unknown until the offer's spec changes.
func Platforms(o *v1alpha1.ComputeOffer, host string, platformOf func(source string) provider.Platform) (out []v1alpha1.ImagePlatform) {
	common := func(a, b string) string {
		if a != b {
			return ""
		}
		return a
	}
	for _, image := range o.Spec.Images {
		p := platformOf(image.Source)
		is := v1alpha1.ImagePlatform{Image: image.Name, Architecture: p.Architecture, Isolation: p.Isolation, Host: host, ObservedGeneration: o.Generation}
		for _, was := range o.Status.Platforms {
			if was.Image != is.Image || was.ObservedGeneration != o.Generation || was.Host == host {
				continue
			}
			if is.Host = was.Host; was.Architecture != is.Architecture || was.Isolation != is.Isolation {
				is.Architecture, is.Isolation, is.Host = common(was.Architecture, is.Architecture), common(was.Isolation, is.Isolation), ""
			}
		}
		out = append(out, is)
	}
	return out
}
