package kubectlinfra

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// kind describes an API kind that a user can name in an argument.
type kind struct {
	name, resource, singular, short string
	new, newList                    func() runtime.Object
	// children is the kind that a collection serves. It is nil for other kinds.
	children *kind
}

var (
	infras = &kind{
		name: "Infra", resource: "infras", singular: "infra", short: v1alpha1.ShortNameInfra,
		new:     func() runtime.Object { return &v1alpha1.Infra{} },
		newList: func() runtime.Object { return &v1alpha1.InfraList{} },
	}
	ephemeralInfras = &kind{
		name: "EphemeralInfra", resource: "ephemeralinfras", singular: "ephemeralinfra", short: v1alpha1.ShortNameEphemeralInfra,
		new:     func() runtime.Object { return &v1alpha1.EphemeralInfra{} },
		newList: func() runtime.Object { return &v1alpha1.EphemeralInfraList{} },
	}
	infraCollections = &kind{
		name: "InfraCollection", resource: "infracollections", singular: "infracollection", short: v1alpha1.ShortNameInfraCollection,
		new:      func() runtime.Object { return &v1alpha1.InfraCollection{} },
		newList:  func() runtime.Object { return &v1alpha1.InfraCollectionList{} },
		children: infras,
	}
	ephemeralInfraCollections = &kind{
		name: "EphemeralInfraCollection", resource: "ephemeralinfracollections", singular: "ephemeralinfracollection",
		short:    v1alpha1.ShortNameEphemeralInfraCollection,
		new:      func() runtime.Object { return &v1alpha1.EphemeralInfraCollection{} },
		newList:  func() runtime.Object { return &v1alpha1.EphemeralInfraCollectionList{} },
		children: ephemeralInfras,
	}
	computeContracts = &kind{
		name: "ComputeContract", resource: "computecontracts", singular: "computecontract", short: v1alpha1.ShortNameComputeContract,
		new:     func() runtime.Object { return &v1alpha1.ComputeContract{} },
		newList: func() runtime.Object { return &v1alpha1.ComputeContractList{} },
	}
)

// target identifies an object by kind and name.
type target struct {
	kind *kind
	name string
}

// String returns the name in the form that kubectl prints, such as infra.socialweb.computer/web.
func (t target) String() string { return t.kind.singular + "." + socialweb.GroupName + "/" + t.name }

// plain returns the name for error messages, such as "infra web".
func (t target) plain() string { return t.kind.singular + " " + t.name }

// arg returns the object as an argument of the plugin's commands.
func (t target) arg() string {
	if t.kind == infras {
		return t.name
	}
	return t.kind.short + "/" + t.name
}

// plural returns the name in the form that `kubectl wait` prints, such as infras/web.
func (t target) plural() string { return t.kind.resource + "/" + t.name }

// target parses a NAME or TYPE/NAME argument. With --ephemeral, NAME is an EphemeralInfra.
func (f *factory) target(arg string, allowed ...*kind) (target, error) {
	if f.ephemeral {
		return parseTarget(arg, ephemeralInfras, allowed...)
	}
	return parseTarget(arg, infras, allowed...)
}

// parseTarget parses NAME or TYPE/NAME. A name without a type has the default kind, and TYPE must
// be one of the allowed kinds.
func parseTarget(arg string, defaultKind *kind, allowed ...*kind) (target, error) {
	typ, name, found := strings.Cut(arg, "/")
	switch {
	case !found:
		return target{defaultKind, arg}, nil
	case name == "" || strings.Contains(name, "/"):
		return target{}, fmt.Errorf("arguments in resource/name form must have a single resource and name: %q", arg)
	}
	var known []string
	for _, k := range allowed {
		if k.called(typ) {
			return target{k, name}, nil
		}
		known = append(known, k.singular)
	}
	return target{}, fmt.Errorf("unsupported resource type %q: must be one of %s", typ, strings.Join(known, ", "))
}

// called reports whether the TYPE of an argument refers to this kind. It accepts the plural,
// singular and short names in any case, with or without the API group.
func (k *kind) called(typ string) bool {
	typ = strings.ToLower(typ)
	typ = strings.TrimSuffix(typ, "."+socialweb.GroupName)
	typ = strings.TrimSuffix(typ, "."+v1alpha1.SchemeGroupVersion.Version)
	return typ == k.resource || typ == k.singular || typ == k.short
}
