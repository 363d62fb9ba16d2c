package kubectlinfra

import (
	"encoding/json"

	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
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
	text, err := json.MarshalIndent(value, "", "    ")
	if format == "yaml" {
		text, err = json.Marshal(value)
	}
	if err != nil {
		return err
	}
	if format != "yaml" {
		_, err = s.Out.Write(append(text, '\n'))
		return err
	}
	// JSONToYAML rejects some control characters that encoding/json leaves unescaped, so
	// printable.Line escapes them first.
	if text, err = yaml.JSONToYAML([]byte(printable.Line(string(text)))); err == nil {
		_, err = s.raw().Out.Write(text) // YAML escapes control characters in its own way.
	}
	return err
}
