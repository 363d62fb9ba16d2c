package installation

import (
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
	genericapiserver "k8s.io/apiserver/pkg/server"

	"socialweb.computer/infra-apiserver/internal/installation/secretfiles"
)

// serveCoreGroup serves a minimal core group, v1, with the kinds Secret and List. The
// command `kubectl get -o yaml` prints several objects as a v1 List. If discovery did not include
// the core group, kubectl would refuse to apply that output. In a cluster, kube-apiserver serves
// the group.
func serveCoreGroup(s *genericapiserver.GenericAPIServer, secrets *secretfiles.Store) error {
	for path, answer := range map[string]any{
		"/api": &metav1.APIVersions{
			TypeMeta: metav1.TypeMeta{Kind: "APIVersions"}, Versions: []string{"v1"},
			ServerAddressByClientCIDRs: []metav1.ServerAddressByClientCIDR{}, // The schema requires it.
		},
		"/api/v1": &metav1.APIResourceList{
			TypeMeta: metav1.TypeMeta{Kind: "APIResourceList"}, GroupVersion: "v1",
			APIResources: []metav1.APIResource{{Name: "lists", SingularName: "list", Kind: "List", Verbs: metav1.Verbs{}}, secretfiles.Discovery()},
		},
	} {
		serve := func(w http.ResponseWriter, _ *http.Request) {
			responsewriters.WriteRawJSON(http.StatusOK, answer, w)
		}
		s.Handler.NonGoRestfulMux.HandleFunc(path, serve)
		s.Handler.NonGoRestfulMux.UnlistedHandleFunc(path+"/", serve)
	}
	handler, err := secrets.Handler(s.Authorizer)
	if err != nil {
		return err
	}
	s.Handler.NonGoRestfulMux.UnlistedHandle("/api/v1/secrets", handler)
	s.Handler.NonGoRestfulMux.UnlistedHandlePrefix("/api/v1/namespaces/", handler)
	return s.AddPostStartHook("core-openapi", func(genericapiserver.PostStartHookContext) error {
		s.OpenAPIV3VersionedService.UpdateGroupVersion("api/v1", secretfiles.OpenAPI())
		return nil
	})
}
