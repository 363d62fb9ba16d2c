package setup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	apisv1alpha2 "github.com/kcp-dev/sdk/apis/apis/v1alpha2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"
)

// checkExport reports faults if a conflicting APIExport with the same name already exists. An
// export conflicts if it serves these kinds from other storage, or belongs to another API provider.
// Overwriting such an export would hide the objects of the workspaces that bind it.
func (w *workspace) checkExport(ctx context.Context, manifest *unstructured.Unstructured) ([]Finding, error) {
	var want, have apisv1alpha2.APIExport
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(manifest.Object, &want); err != nil {
		return nil, err
	}
	exists, err := w.get(ctx, apiExports, want.Name, &have)
	if err != nil || !exists {
		return nil, err
	}
	faults := conflicts(&have, &want)
	if len(faults) > 0 {
		seen := w.describeUsage(ctx, &have)
		for i := range faults {
			faults[i].Fault += "; " + seen
		}
	}
	return faults, nil
}

// conflicts returns the incompatibilities between the existing export and the desired export.
func conflicts(have, want *apisv1alpha2.APIExport) []Finding {
	wanted := map[string]*apisv1alpha2.ResourceSchemaStorageVirtual{}
	group := want.Spec.Resources[0].Group
	for _, r := range want.Spec.Resources {
		wanted[r.Name] = r.Storage.Virtual
	}
	in := fmt.Sprintf("the APIExport %s exports ", have.Name)
	other := "use another name: --export NAME"
	found := map[Finding][]string{}
	add := func(name, fault, remedy string) {
		f := Finding{fault, remedy}
		found[f] = append(found[f], name)
	}
	var foreign []string
	for _, r := range have.Spec.Resources {
		virtual, ours := wanted[r.Name]
		switch v := r.Storage.Virtual; {
		case r.Group != group:
			foreign = append(foreign, r.Name+"."+r.Group)
		case !ours:
			add(r.Name, "which this version does not serve", "run kcp init from a version that serves them, or remove them from "+
				"the export")
		case v == nil:
			add(r.Name, "whose objects are in kcp (storage.crd)", "migrate the objects first and remove the resources from the "+
				"export; or "+other)
		case reference(v) != reference(virtual):
			add(r.Name, "which another server serves through "+reference(v), other)
		case virtual.IdentityHash != "" && v.IdentityHash != virtual.IdentityHash:
			add(r.Name, fmt.Sprintf("with the identityHash %q, not %q", v.IdentityHash, virtual.IdentityHash),
				"if this export belongs to this server, correct the hash with kubectl edit; or "+other)
		}
	}
	if len(foreign) > 0 && !managed(have) {
		add(strings.Join(foreign, ", "), "and is not managed by this program", other)
	}
	var out []Finding
	for f, names := range found {
		out = append(out, Finding{in + strings.Join(names, ", ") + ", " + f.Fault, f.Remedy})
	}
	slices.SortFunc(out, func(a, b Finding) int { return strings.Compare(a.Fault, b.Fault) })
	return out
}

// reference formats the endpoint slice reference of a virtual storage.
func reference(v *apisv1alpha2.ResourceSchemaStorageVirtual) string {
	return fmt.Sprintf("%s.%s %s", v.Reference.Kind, ptr.Deref(v.Reference.APIGroup, ""), v.Reference.Name)
}

// managed reports whether an earlier Init applied the export.
func managed(e *apisv1alpha2.APIExport) bool {
	return slices.ContainsFunc(e.ManagedFields, func(m metav1.ManagedFieldsEntry) bool { return m.Manager == FieldManager })
}

// describeUsage summarizes how many workspaces bind an export, and how many objects they have. If
// it cannot count them, it returns a description of the error instead.
func (w *workspace) describeUsage(ctx context.Context, e *apisv1alpha2.APIExport) string {
	workspaces, objects, err := w.count(ctx, e)
	if err != nil {
		return fmt.Sprintf("failed to list its bindings and objects (%v)", err)
	}
	return formatUsage(workspaces, objects)
}

// formatUsage formats the number of workspaces that bind an export and the number of their objects.
func formatUsage(workspaces int, objects map[string]int) string {
	var kinds []string
	for _, name := range slices.Sorted(maps.Keys(objects)) {
		if objects[name] > 0 {
			kinds = append(kinds, fmt.Sprintf("%d %s", objects[name], name))
		}
	}
	if len(kinds) == 0 {
		kinds = []string{"no objects of this API"}
	}
	return fmt.Sprintf("%d workspaces bind it, with %s", workspaces, strings.Join(kinds, ", "))
}
