package tenantquota

import (
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/pkg/registry"
)

var columns = registry.Columns{Narrow: []registry.Column{
	{Name: "Guests", Description: "Number of guests and the limit.", Cell: usedOfHard("guests")},
	{Name: "CPU", Description: "CPU cores used and the limit.", Cell: usedOfHard("cpu")},
	{Name: "Memory", Description: "Memory used and the limit.", Cell: usedOfHard("memory")},
	{Name: "Storage", Description: "Storage used and the limit.", Cell: usedOfHard("storage")},
}}

// usedOfHard is how much of a resource is taken, and, where there is a bound, that.
func usedOfHard(resource string) func(runtime.Object) string {
	return func(o runtime.Object) string {
		used, hard := amounts(&quota(o).Status.Used)[resource], amounts(&quota(o).Spec.Hard)[resource]
		if used == nil {
			return "" // nobody has counted yet
		}
		if hard == nil {
			return used.String()
		}
		return used.String() + "/" + hard.String()
	}
}
