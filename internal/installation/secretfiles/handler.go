package secretfiles

import (
	"net/http"

	"github.com/emicklei/go-restful/v3"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/kube-openapi/pkg/spec3"
	"k8s.io/kube-openapi/pkg/validation/spec"
)

var kind = corev1.SchemeGroupVersion.WithKind("Secret")

// Discovery describes the resource that Handler serves.
func Discovery() metav1.APIResource {
	return metav1.APIResource{
		Name: resource.Resource, SingularName: "secret", Kind: kind.Kind, Namespaced: true,
		Verbs: metav1.Verbs{"create", "delete", "get", "list", "patch", "update"},
	}
}

// Handler returns the handler for the paths below /api/v1/. It must run behind an API server's filters.
func (s *Store) Handler(a authorizer.UnconditionalAuthorizer) (http.Handler, error) {
	scheme := runtime.NewScheme()
	for _, version := range []string{kind.Version, runtime.APIVersionInternal} {
		scheme.AddKnownTypes(schema.GroupVersion{Version: version}, &corev1.Secret{}, &corev1.SecretList{})
	}
	scheme.AddTypeDefaultingFunc(&corev1.Secret{}, func(secret any) { complete(secret.(*corev1.Secret)) })
	metav1.AddToGroupVersion(scheme, kind.GroupVersion())
	group := &endpoints.APIGroupVersion{
		Root: "/api", GroupVersion: kind.GroupVersion(), Authorizer: a,
		Storage:    map[string]rest.Storage{resource.Resource: secrets{s, rest.NewDefaultTableConvertor(resource)}},
		Serializer: serializer.NewCodecFactory(scheme), ParameterCodec: runtime.NewParameterCodec(scheme), Namer: meta.NewAccessor(),
		Typer: scheme, Creater: scheme, Defaulter: scheme, Convertor: scheme, UnsafeConvertor: scheme, ConvertabilityChecker: scheme,
		TypeConverter:              managedfields.NewDeducedTypeConverter(),
		EquivalentResourceRegistry: runtime.NewEquivalentResourceRegistry(),
		MaxRequestBodyBytes:        3 * corev1.MaxSecretSize,
	}
	container := restful.NewContainer()
	_, _, err := group.InstallREST(container)
	return container, err
}

// OpenAPI returns the part of the document for api/v1 that `kubectl apply` requires. It says that the server
// validates fields and accepts merge patches.
func OpenAPI() *spec3.OpenAPI {
	patch := &spec3.Operation{OperationProps: spec3.OperationProps{
		Parameters: []*spec3.Parameter{{ParameterProps: spec3.ParameterProps{Name: "fieldValidation", In: "query", Schema: spec.StringProperty()}}},
		RequestBody: &spec3.RequestBody{RequestBodyProps: spec3.RequestBodyProps{
			Content: map[string]*spec3.MediaType{"application/merge-patch+json": {}},
		}},
	}}
	patch.AddExtension("x-kubernetes-group-version-kind", metav1.GroupVersionKind(kind))
	return &spec3.OpenAPI{
		Version: "3.0.0", Info: &spec.Info{InfoProps: spec.InfoProps{Title: "Secrets", Version: kind.Version}}, Components: &spec3.Components{},
		Paths: &spec3.Paths{Paths: map[string]*spec3.Path{"/api/v1/namespaces/{namespace}/secrets/{name}": {PathProps: spec3.PathProps{Patch: patch}}}},
	}
}
