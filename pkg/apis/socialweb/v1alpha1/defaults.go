package v1alpha1

import "k8s.io/apimachinery/pkg/runtime"

func init() {
	localSchemeBuilder.Register(addDefaultingFuncs)
}

// addDefaultingFuncs registers the defaults. A constant default is declared by a +default marker on
// its field.
func addDefaultingFuncs(scheme *runtime.Scheme) error {
	return RegisterDefaults(scheme)
}

// SetDefaults_AtprotoRepoSpec allows stale reads of a read-only repository. Such a repository usually
// belongs to another user, whose outage must not fail the lists of the whole workspace.
func SetDefaults_AtprotoRepoSpec(spec *AtprotoRepoSpec) { //nolint:revive // defaulter-gen requires this name
	switch {
	case spec.StaleReads != "":
	case spec.Access == AccessRead || spec.CredentialsRef == nil:
		spec.StaleReads = StaleReadsAllow
	default:
		spec.StaleReads = StaleReadsDeny
	}
}
