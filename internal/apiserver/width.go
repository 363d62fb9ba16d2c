package apiserver

import (
	"bytes"
	"cmp"
	"encoding/json"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/apiserver/pkg/endpoints/request"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/registry"
)

// checkWidth rejects a body with a list or a map that is too long. Several steps before the validation take
// quadratic time. A status can have longer lists, so it is checked only if wholeBody is true.
func checkWidth(info *request.RequestInfo, body []byte, wholeBody bool) error {
	if bytes.Count(body, []byte(",")) < registry.MaxEntries && json.Valid(body) {
		return nil
	}
	var content any
	if utilyaml.NewYAMLOrJSONDecoder(bytes.NewReader(body), len(body)).Decode(&content) != nil {
		return nil //nolint:nilerr // the decoder reports malformed input
	}
	object, _ := content.(map[string]any)
	metadata, _ := object["metadata"].(map[string]any)
	name, _ := metadata["name"].(string)
	if !wholeBody {
		delete(metadata, "managedFields") // It repeats the keys of the status.
		delete(object, "status")
	}
	if wide := firstWide(content, nil); wide != nil {
		return apierrors.NewInvalid(kindOf(info).GroupKind(), cmp.Or(info.Name, printable.Value(name)), field.ErrorList{wide})
	}
	return nil
}

// firstWide returns an error for one of the lists and maps in a value that exceed registry.MaxEntries.
func firstWide(value any, path *field.Path) *field.Error {
	list, _ := value.([]any)
	object, _ := value.(map[string]any)
	if n := len(list) + len(object); n > registry.MaxEntries {
		if path == nil {
			path = field.NewPath("body")
		}
		return field.TooMany(path, n, registry.MaxEntries)
	}
	for i, item := range list {
		if wide := firstWide(item, path.Index(i)); wide != nil {
			return wide
		}
	}
	for name, item := range object {
		if wide := firstWide(item, path.Child(printable.Value(name))); wide != nil {
			return wide
		}
	}
	return nil
}
