package apiserver

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"

	"socialweb.computer/infra-apiserver/pkg/apis/install"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/deployment"
)

var (
	// Scheme contains the types of both API groups, and the generic types that every API server
	// returns.
	Scheme = runtime.NewScheme()
	// Codecs encodes and decodes the types in Scheme.
	// It encodes a list in one piece, because the streaming encoder makes a list of 10,000 objects about a fifth
	// slower. The cost is that the server holds each response in memory while it sends it, which is 11 MiB for that
	// list.
	Codecs = serializer.NewCodecFactory(Scheme)
	// parameterCodec decodes request options, including the option types of this project.
	parameterCodec = runtime.NewParameterCodec(Scheme)
)

func init() {
	install.Install(Scheme)
	deployment.DeferStateDefault(Scheme)
	addGenericTypes(Scheme)
}

// addGenericTypes adds the version "v1", which the generic API server uses to decode request options,
// and to encode Status and discovery responses.
func addGenericTypes(scheme *runtime.Scheme) {
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	scheme.AddUnversionedTypes(schema.GroupVersion{Version: "v1"},
		&metav1.Status{},
		&metav1.APIVersions{},
		&metav1.APIGroupList{},
		&metav1.APIGroup{},
		&metav1.APIResourceList{},
	)
}

// textCodecs offers only JSON and YAML, because the API types have no protobuf encoding. A client
// that accepts only protobuf gets 406, and a client that sends protobuf gets 415.
type textCodecs struct{ serializer.CodecFactory }

// SupportedMediaTypes implements runtime.NegotiatedSerializer.
func (c textCodecs) SupportedMediaTypes() []runtime.SerializerInfo {
	var text []runtime.SerializerInfo
	for _, info := range c.CodecFactory.SupportedMediaTypes() {
		if info.MediaType == runtime.ContentTypeJSON || info.MediaType == runtime.ContentTypeYAML {
			info.Serializer = checkedSerializer{info.Serializer}
			info.StrictSerializer = checkedSerializer{info.StrictSerializer}
			text = append(text, info)
		}
	}
	return text
}
