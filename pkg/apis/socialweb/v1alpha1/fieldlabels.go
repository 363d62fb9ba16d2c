package v1alpha1

import (
	"fmt"

	"k8s.io/apimachinery/pkg/runtime"
)

// addFieldLabelConversions registers metadata.name, the only supported field selector. Any other
// selector returns a 400 error that names the field.
func addFieldLabelConversions(scheme *runtime.Scheme) error {
	for _, kind := range []string{"Infra", "EphemeralInfra", "InfraCollection", "EphemeralInfraCollection", "AtprotoRepo", "ComputeContract"} {
		err := scheme.AddFieldLabelConversionFunc(SchemeGroupVersion.WithKind(kind), nameFieldLabel)
		if err != nil {
			return fmt.Errorf("failed to register field labels for %s: %w", kind, err)
		}
	}
	return nil
}

// nameFieldLabel accepts metadata.name and rejects every other label.
func nameFieldLabel(label, value string) (string, string, error) {
	if label == "metadata.name" {
		return label, value, nil
	}
	return "", "", fmt.Errorf("%q is not a known field selector: only %q", label, "metadata.name")
}
