package secretfiles

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// complete sets the default type, and moves stringData to data. It runs while a request is decoded, so
// that a client-side apply owns the keys of data, as on Kubernetes.
func complete(secret *corev1.Secret) {
	if secret.Data == nil {
		secret.Data = map[string][]byte{}
	}
	for key, value := range secret.StringData {
		secret.Data[key] = []byte(value)
	}
	secret.StringData, secret.Type = nil, cmp.Or(secret.Type, corev1.SecretTypeOpaque)
}

// validate returns errors that contain no data. The argument old is empty for a new Secret.
func validate(secret, old *corev1.Secret) field.ErrorList {
	errs := apivalidation.ValidateObjectMeta(&secret.ObjectMeta, true, apivalidation.NameIsDNSSubdomain, field.NewPath("metadata"))
	if len(secret.Finalizers) > 0 {
		errs = append(errs, field.Forbidden(field.NewPath("metadata", "finalizers"), "this server deletes a Secret at once: remove the finalizers"))
	}
	data, size := field.NewPath("data"), 0
	for key, value := range secret.Data {
		if size += len(value); len(validation.IsConfigMapKey(key)) > 0 {
			errs = append(errs, field.Invalid(data.Key(key), key, "use at most 253 letters, digits, '-', '_' and '.', and do not start with two dots"))
		}
	}
	if size > corev1.MaxSecretSize {
		errs = append(errs, field.TooLong(data, "", corev1.MaxSecretSize))
	}
	unchanged := ptr.Deref(secret.Immutable, false) && equality.Semantic.DeepEqual(secret.Data, old.Data)
	if ptr.Deref(old.Immutable, false) && !unchanged {
		errs = append(errs, field.Forbidden(data, "the Secret is immutable: delete it, and create it again"))
	}
	return errs
}
