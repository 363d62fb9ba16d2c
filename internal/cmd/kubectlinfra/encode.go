package kubectlinfra

import (
	"encoding/json"

	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// manifest returns a deployment as `kubectl get` prints it.
func manifest(d *client.Deployment) runtime.Object {
	obj := d.Object.DeepCopyObject()
	obj.GetObjectKind().SetGroupVersionKind(v1alpha1.SchemeGroupVersion.WithKind(d.Kind.Name))
	object(obj).SetManagedFields(nil)
	return obj
}

// encode prints a value in the format "json" or "yaml", as kubectl does.
func (s Streams) encode(value any, format string) error {
	if format == "yaml" {
		text, err := client.YAML(value)
		if err == nil {
			_, err = s.raw().Out.Write(text) // YAML escapes control characters in its own way.
		}
		return err
	}
	text, err := json.MarshalIndent(value, "", "    ")
	if err == nil {
		_, err = s.Out.Write(append(text, '\n'))
	}
	return err
}
