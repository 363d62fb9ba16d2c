// Package install adds every version of the API group hosting.socialweb.computer to
// a scheme.
package install

import (
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Install adds the internal types, every served version and their order of preference to the
// scheme. It panics if registration fails, which indicates a bug in the generated code.
func Install(scheme *runtime.Scheme) {
	utilruntime.Must(hosting.AddToScheme(scheme))
	utilruntime.Must(v1alpha1.AddToScheme(scheme))
	utilruntime.Must(scheme.SetVersionPriority(v1alpha1.SchemeGroupVersion))
}
