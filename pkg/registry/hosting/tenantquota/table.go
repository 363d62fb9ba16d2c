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

// usedOfHard returns a cell function that shows the usage of a resource, and its limit if there is
// one.
func usedOfHard(resource string) func(runtime.Object) string {
	return func(o runtime.Object) string {
		used, hard := amounts(&quota(o).Status.Used)[resource], amounts(&quota(o).Spec.Hard)[resource]
		if used == nil {
			return "" // The usage has not been calculated yet.
		}
		if hard == nil {
			return used.String()
		}
		return used.String() + "/" + hard.String()
	}
}
