package client

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Kind describes an API kind that a user can name in an argument.
type Kind struct {
	Name, resource, singular, Short string
	new, newList                    func() runtime.Object
	// Children is set for InfraCollection and EphemeralInfraCollection. It is the kind of the
	// objects that the collection shows.
	Children *Kind
	// hosting is true for the kinds of hosting.socialweb.computer.
	hosting bool
}

// These are the kinds that a user can name in an argument.
var (
	Infras = &Kind{
		Name: "Infra", resource: "infras", singular: "infra", Short: v1alpha1.ShortNameInfra,
		new:     func() runtime.Object { return &v1alpha1.Infra{} },
		newList: func() runtime.Object { return &v1alpha1.InfraList{} },
	}
	EphemeralInfras = &Kind{
		Name: "EphemeralInfra", resource: "ephemeralinfras", singular: "ephemeralinfra", Short: v1alpha1.ShortNameEphemeralInfra,
		new:     func() runtime.Object { return &v1alpha1.EphemeralInfra{} },
		newList: func() runtime.Object { return &v1alpha1.EphemeralInfraList{} },
	}
	InfraCollections = &Kind{
		Name: "InfraCollection", resource: "infracollections", singular: "infracollection", Short: v1alpha1.ShortNameInfraCollection,
		new:      func() runtime.Object { return &v1alpha1.InfraCollection{} },
		newList:  func() runtime.Object { return &v1alpha1.InfraCollectionList{} },
		Children: Infras,
	}
	EphemeralInfraCollections = &Kind{
		Name: "EphemeralInfraCollection", resource: "ephemeralinfracollections", singular: "ephemeralinfracollection",
		Short:    v1alpha1.ShortNameEphemeralInfraCollection,
		new:      func() runtime.Object { return &v1alpha1.EphemeralInfraCollection{} },
		newList:  func() runtime.Object { return &v1alpha1.EphemeralInfraCollectionList{} },
		Children: EphemeralInfras,
	}
	ComputeContracts = &Kind{
		Name: "ComputeContract", resource: "computecontracts", singular: "computecontract", Short: v1alpha1.ShortNameComputeContract,
		new:     func() runtime.Object { return &v1alpha1.ComputeContract{} },
		newList: func() runtime.Object { return &v1alpha1.ComputeContractList{} },
	}
)

// Matches reports whether the TYPE in a TYPE/NAME argument refers to this kind. It accepts the
// plural, singular and short names, with or without the API group, and ignores letter case.
func (k *Kind) Matches(typ string) bool {
	typ = strings.ToLower(typ)
	typ = strings.TrimSuffix(typ, "."+socialweb.GroupName)
	typ = strings.TrimSuffix(typ, "."+v1alpha1.SchemeGroupVersion.Version)
	return typ == k.resource || typ == k.singular || typ == k.Short
}

// Target identifies an object by kind and name.
type Target struct {
	Kind *Kind
	Name string
}

// String returns the name in the form that kubectl prints, such as infra.socialweb.computer/web.
func (t Target) String() string { return t.Kind.singular + "." + socialweb.GroupName + "/" + t.Name }

// Describe returns the name for error messages, such as "infra web".
func (t Target) Describe() string { return t.Kind.singular + " " + t.Name }

// Arg returns the command-line argument that refers to the object in the plugin's commands.
func (t Target) Arg() string {
	if t.Kind == Infras {
		return t.Name
	}
	return t.Kind.Short + "/" + t.Name
}

// plural returns the name in the form that `kubectl wait` prints, such as infras/web.
func (t Target) plural() string { return t.Kind.resource + "/" + t.Name }

// ParseTarget parses NAME or TYPE/NAME. A name without a type has the default kind, and TYPE must
// be one of the allowed kinds.
func ParseTarget(arg string, defaultKind *Kind, allowed ...*Kind) (Target, error) {
	typ, name, found := strings.Cut(arg, "/")
	switch {
	case !found:
		return Target{defaultKind, arg}, nil
	case name == "" || strings.Contains(name, "/"):
		return Target{}, fmt.Errorf("arguments in resource/name form must have a single resource and name: %q", arg)
	}
	var known []string
	for _, k := range allowed {
		if k.Matches(typ) {
			return Target{k, name}, nil
		}
		known = append(known, k.singular)
	}
	return Target{}, fmt.Errorf("unsupported resource type %q: must be one of %s", typ, strings.Join(known, ", "))
}
