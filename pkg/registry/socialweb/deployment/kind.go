// Package deployment implements the registry strategies for Infra and EphemeralInfra. The kinds differ
// in only a few fields and share most of their code.
//
// Contracts merge by name, so a command or a second manifest can change one contract without owning the others. The
// cost is that a contract remains until its last field manager removes it.
package deployment

import (
	"context"
	"maps"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry"
)

// parts returns pointers to the spec and status fields that both kinds share.
type parts func(obj runtime.Object) (*v1alpha1.InfraSpec, *v1alpha1.InfraStatus)

// common returns the part of the registry definition that both kinds share.
func common(resource, singular, short string, p parts) registry.Kind {
	return registry.Kind{
		Resource:   v1alpha1.Resource(resource),
		Singular:   v1alpha1.Resource(singular),
		ShortNames: []string{short},
		Categories: []string{v1alpha1.CategorySocialweb},
		Version:    v1alpha1.SchemeGroupVersion,

		BuiltFromRecords: true,
		Conditions: func(o runtime.Object) *[]metav1.Condition {
			_, status := p(o)
			return &status.Conditions
		},
		Fields: func(obj runtime.Object, to map[string]string) {
			spec, status := p(obj)
			if to[v1alpha1.FieldPhase] = string(status.Phase); spec.Record != nil {
				to[v1alpha1.FieldRepoName] = spec.Record.RepoRef.Name
			}
		},
		KeepStatus: func(to, from runtime.Object) {
			_, t := p(to)
			_, f := p(from)
			t.Record, t.RequestedSince = f.Record.DeepCopy(), maps.Clone(f.RequestedSince)
			t.RoutedSince = maps.Clone(f.RoutedSince)
			if ended := meta.FindStatusCondition(f.Conditions, v1alpha1.ConditionRecordEnded); ended != nil {
				meta.SetStatusCondition(&t.Conditions, *ended)
			}
		},
		CompleteStatus: func(obj, _ runtime.Object) {
			if _, status := p(obj); len(status.Requests) > 0 {
				model.RecordOrigin(obj.(metav1.Object))
			}
		},
		Complete: func(ctx context.Context, obj, old runtime.Object) {
			spec, status := p(obj)
			if old == nil {
				completeStates(spec, &v1alpha1.InfraSpec{})
				completeSecretRefs(spec, &v1alpha1.InfraSpec{})
				trackClaims(status, spec, &v1alpha1.InfraSpec{})
				completeNew(ctx, obj)
				return
			}
			was, _ := p(old)
			completeStates(spec, was)
			completeSecretRefs(spec, was)
			trackClaims(status, spec, was)
			complete(ctx, obj, was)
		},
		ChangeWarnings: func(obj, old runtime.Object) []string {
			spec, _ := p(obj)
			was, _ := p(old)
			return userDataWarnings(spec, was)
		},
		Canonicalize: func(obj runtime.Object) { delete(obj.(metav1.Object).GetAnnotations(), model.AnnotationRestored) },
		Created: func(sent, is runtime.Object) []string {
			was, _ := p(sent)
			now, _ := p(is)
			return unpublishedWarnings(was, now)
		},
		Columns: columns(p),
	}
}

// SpecOf returns the name of an Infra or EphemeralInfra, and a pointer to its spec.
func SpecOf(obj runtime.Object) (name string, spec *v1alpha1.InfraSpec) {
	if o, ok := obj.(*v1alpha1.EphemeralInfra); ok {
		return o.Name, &o.Spec.InfraSpec
	}
	return infra(obj).Name, &infra(obj).Spec
}
