// Package typemeta finds the kind of an API server's JSON from its first bytes. The standard serializer
// parses the whole document to find the kind, which takes a third of its decoding time.
package typemeta

import (
	"regexp"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
)

// prefix matches the start of an object, or of a watch event, which has no kind.
var prefix = regexp.MustCompile(`^\{"(?:kind":"(\w+)","apiVersion":"([\w./-]+)"|type":"[A-Z]+","object":)`)

// maxPrefix limits the input of the regular expression, which is faster for short inputs.
const maxPrefix = 128

type prefixFactory struct{}

// Interpret implements json.MetaFactory.
func (prefixFactory) Interpret(data []byte) (*schema.GroupVersionKind, error) {
	match := prefix.FindSubmatch(data[:min(len(data), maxPrefix)])
	if match == nil {
		return json.DefaultMetaFactory.Interpret(data)
	}
	version, err := schema.ParseGroupVersion(string(match[2]))
	return new(version.WithKind(string(match[1]))), err
}

// Serializer returns a JSON serializer. Do not use it for users' requests, which can repeat a key with another value.
func Serializer(scheme *runtime.Scheme) runtime.Serializer {
	return json.NewSerializerWithOptions(prefixFactory{}, scheme, scheme, json.SerializerOptions{})
}

// ClientCodecs returns the codecs for a client of an API server.
func ClientCodecs(scheme *runtime.Scheme) runtime.NegotiatedSerializer {
	codecs := serializer.NewCodecFactory(scheme)
	info, _ := runtime.SerializerInfoForMediaType(codecs.SupportedMediaTypes(), runtime.ContentTypeJSON) // Every factory has JSON.
	info.Serializer = Serializer(scheme)
	info.StreamSerializer.Serializer = info.Serializer
	return jsonOnly{codecs.WithoutConversion(), info}
}

type jsonOnly struct {
	runtime.NegotiatedSerializer
	info runtime.SerializerInfo
}

// SupportedMediaTypes implements runtime.NegotiatedSerializer.
func (c jsonOnly) SupportedMediaTypes() []runtime.SerializerInfo {
	return []runtime.SerializerInfo{c.info}
}
