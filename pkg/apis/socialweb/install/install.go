// Package install adds every version of the API group socialweb.computer to a
// scheme.
package install

import (
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Install registers the internal types and every served version with the scheme. It also sets the
// order of preference of the versions. It panics if registration fails, which indicates a bug in
// the generated code.
func Install(scheme *runtime.Scheme) {
	utilruntime.Must(socialweb.AddToScheme(scheme))
	utilruntime.Must(v1alpha1.AddToScheme(scheme))
	utilruntime.Must(scheme.SetVersionPriority(v1alpha1.SchemeGroupVersion))
}
