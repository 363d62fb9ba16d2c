package deployment

import (
	"context"
	"fmt"
	"slices"

	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// completeNew marks a new object as private if its request contains `record: null`.
func completeNew(ctx context.Context, spec *socialweb.InfraSpec) {
	if spec.Record == nil && spec.Private == nil && requestFieldsFrom(ctx).noRecord {
		spec.Private = new(true)
	}
	if !ptr.Deref(spec.Private, false) {
		spec.Private = nil // Store false as unset.
	}
}

// complete makes spec.record and spec.private consistent after an update. If the two fields
// conflict, the changed field takes precedence. If a manifest omits both fields, they keep their
// stored values.
func complete(ctx context.Context, spec, old *socialweb.InfraSpec, manifest bool) {
	if manifest {
		keepDeletionPolicy(ctx, spec, old)
	}
	switch {
	case spec.Record != nil && old.Record == nil && requestFieldsFrom(ctx).patchesPrivate: // Validation rejects this contradiction.
	case spec.Record != nil && old.Record == nil, spec.Record != nil && !ptr.Deref(spec.Private, false):
		spec.Private = nil // A patch that adds a binding still contains the old value of private.
	case spec.Record != nil && apiequality.Semantic.DeepEqual(spec.Record, old.Record):
		spec.Record = nil // The update sets private, which unbinds the record.
	case spec.Private != nil && !*spec.Private: // Validation rejects this case, because no repository is named.
	case old.Record == nil:
		spec.Private = old.Private
	case manifest && spec.Private == nil && !requestFieldsFrom(ctx).noRecord:
		spec.Record = old.Record.DeepCopy()
	}
}

// publishedWarnings warns if user data became public because the request set neither spec.record
// nor spec.private.
func publishedWarnings(sent, is *socialweb.InfraSpec) []string {
	if sent.Record != nil || is.Record == nil || !slices.ContainsFunc(is.Contracts, func(c socialweb.Contract) bool { return c.UserData != "" }) {
		return nil
	}
	return []string{fmt.Sprintf("spec.record was omitted: the contracts, including userData, are public in the repository of the default AtprotoRepo %q; set spec.private: true to keep the object private", is.Record.RepoRef.Name)}
}

// unpublishedWarnings warns if a new object is private only because the workspace has no default
// AtprotoRepo.
func unpublishedWarnings(sent, is *socialweb.InfraSpec) []string {
	if is.Record != nil || sent.Private != nil {
		return nil
	}
	return []string{"spec.record was omitted and there is no default AtprotoRepo: the object is private, and hides any record of the same name; create the AtprotoRepo first, or set spec.private: true"}
}
