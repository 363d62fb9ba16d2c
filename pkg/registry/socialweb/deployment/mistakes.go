package deployment

import (
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/validation"
)

// restored reports whether a write puts back what the deployment had.
func restored(obj runtime.Object) bool {
	return obj.(metav1.Object).GetAnnotations()[model.AnnotationRestored] == "true"
}

// orMistakes returns the errors of an invalid object. For a valid one, it returns the mistakes that
// the write would add. In a creation, old is an empty object.
func orMistakes(invalid field.ErrorList, obj, old runtime.Object) field.ErrorList {
	if len(invalid) > 0 || restored(obj) {
		return invalid
	}
	_, spec := SpecOf(obj)
	_, was := SpecOf(old)
	errs := slices.Concat(validation.ValidateChanges(spec, was), hiddenData(spec, was), exposedScripts(obj.(metav1.Object), spec, was))
	if _, ok := obj.(*v1alpha1.Infra); ok {
		return append(errs, validation.ValidateRenames(infra(obj), infra(old))...)
	}
	return slices.Concat(errs, validation.ValidateExtension(ephemeral(obj), ephemeral(old)), validation.ValidateEnded(ephemeral(obj), ephemeral(old)))
}

// exposedScripts rejects the publication of a private deployment that still has a script which an abort has put back.
func exposedScripts(obj metav1.Object, spec, old *v1alpha1.InfraSpec) (errs field.ErrorList) {
	if ptr.Deref(spec.Private, true) || old.Record != nil {
		return nil
	}
	check := func(script string, path *field.Path) {
		if compute.KeptPrivate(obj, script) {
			errs = append(errs, field.Forbidden(path, "an abort has put this private script back, and the write would publish it: "+
				"replace the script or set it to null; to publish it, first remove the annotation "+model.AnnotationPrivateScripts))
		}
	}
	for i := range spec.Contracts {
		c, at := &spec.Contracts[i], field.NewPath("spec", "contracts").Index(i)
		check(c.UserData, at.Child("userData"))
		check(c.Data.Script(), at.Child("data", "prepare"))
	}
	return errs
}

// hiddenData rejects a change after which the user data mounts a file system over a data path.
func hiddenData(spec, old *v1alpha1.InfraSpec) (errs field.ErrorList) {
	var in userdata.Inspector
	for i := range spec.Contracts {
		c := &spec.Contracts[i]
		was := contractNamed(old, c.Name)
		if c.Data == nil || was.Data != nil && c.UserData == was.UserData && slices.Equal(c.Data.Paths, was.Data.Paths) {
			continue
		}
		known := hiddenPaths(&in, was)
		for _, dir := range hiddenPaths(&in, c) {
			if !slices.Contains(known, dir) {
				errs = append(errs, field.Forbidden(field.NewPath("spec", "contracts").Index(i).Child("userData"),
					fmt.Sprintf("mounts would hide the restored files of %q in data.paths, because a restore precedes the user data: choose another mount point", dir)))
			}
		}
	}
	return errs
}

// hiddenPaths returns the data paths over which the user data mounts a file system.
func hiddenPaths(in *userdata.Inspector, c *v1alpha1.Contract) []string {
	if c.Data == nil {
		return nil
	}
	mounted := &v1alpha1.ContractData{Paths: in.MountPoints([]byte(c.UserData))}
	return slices.DeleteFunc(slices.Clone(c.Data.Paths), func(dir string) bool { return !mounted.Covers(dir) })
}
