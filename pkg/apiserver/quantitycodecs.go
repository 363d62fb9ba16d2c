package apiserver

import (
	"encoding/json"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/pkg/registry/quantity"
)

// checkQuantities refuses a JSON or YAML document with a quantity that would hang the decoder.
func checkQuantities(data []byte) error {
	if !json.Valid(data) {
		// The decoder reports malformed input.
		data, _ = yaml.YAMLToJSON(data)
	}
	return quantity.CheckJSON(data)
}

// checkedSerializer checks quantities before it decodes. Unlike readBodies, it sees the result
// of a JSON patch and the bodies of all subresources.
type checkedSerializer struct{ runtime.Serializer }

// Decode implements runtime.Decoder.
func (s checkedSerializer) Decode(data []byte, defaults *schema.GroupVersionKind, into runtime.Object) (runtime.Object, *schema.GroupVersionKind, error) {
	if err := checkQuantities(data); err != nil {
		return nil, nil, err
	}
	return s.Serializer.Decode(data, defaults, into)
}

// storageCodec clamps excessive quantities when it decodes a stored object. Returning an error
// instead would make every list fail, and nobody could correct or delete the object.
type storageCodec struct{ runtime.Codec }

// Decode implements runtime.Decoder.
func (c storageCodec) Decode(data []byte, defaults *schema.GroupVersionKind, into runtime.Object) (runtime.Object, *schema.GroupVersionKind, error) {
	return c.Codec.Decode(quantity.ClampJSON(data), defaults, into)
}
