package apiserver

import (
	"runtime/debug"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
	apimachineryversion "k8s.io/apimachinery/pkg/version"
	"k8s.io/apiserver/pkg/util/compatibility"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	basecompatibility "k8s.io/component-base/compatibility"
	"k8s.io/component-base/featuregate"
	baseversion "k8s.io/component-base/version"
)

const (
	// component is this server's name in the registry of emulated versions and feature gates
	// (KEP-4330).
	component = "infra"
	// componentVersion is the version of this server's API surface.
	componentVersion = "0.1"
)

// registerComponents adds this server and the Kubernetes libraries to the registry of versions and
// feature gates. The Kubernetes feature gates always use the version of the libraries, because this
// server does not map its own versions to older Kubernetes versions.
func registerComponents() basecompatibility.ComponentGlobalsRegistry {
	r := compatibility.DefaultComponentGlobalsRegistry
	_, _ = r.ComponentGlobalsOrRegister(component,
		basecompatibility.NewEffectiveVersionFromString(componentVersion, "", ""),
		featuregate.NewVersionedFeatureGate(version.MustParse(componentVersion)))
	_, _ = r.ComponentGlobalsOrRegister(basecompatibility.DefaultKubeComponent,
		basecompatibility.NewEffectiveVersionFromString(baseversion.DefaultKubeBinaryVersion, "", ""),
		utilfeature.DefaultMutableFeatureGate)
	return r
}

// effectiveVersion describes this server's version. Its Info method is an exception: it returns the
// Kubernetes version, because clients expect that version at /version.
type effectiveVersion struct {
	basecompatibility.EffectiveVersion
	kube basecompatibility.EffectiveVersion
}

// Info implements basecompatibility.EffectiveVersion.
func (v effectiveVersion) Info() *apimachineryversion.Info {
	info := v.kube.Info()
	if _, err := version.ParseSemantic(info.GitVersion); err != nil { // `go install` does not set a version.
		info.GitVersion = "v" + v.kube.BinaryVersion().String() + ".0"
		if built, ok := debug.ReadBuildInfo(); ok {
			for _, m := range built.Deps {
				if patch, ok := strings.CutPrefix(m.Version, "v0."); ok && m.Path == "k8s.io/apiserver" {
					info.GitVersion = "v1." + patch
				}
			}
		}
	}
	return info
}
