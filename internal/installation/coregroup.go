package installation

import (
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
	genericapiserver "k8s.io/apiserver/pkg/server"
)

// serveCoreGroup tells that there is a core group, v1, which has nothing but the kind List. A file of several
// objects, as `kubectl get -o yaml` writes it, is a List of that group, and kubectl applies none
// whose group it doesn't find. In a cluster kube-apiserver has it.
func serveCoreGroup(s *genericapiserver.GenericAPIServer) {
	for path, answer := range map[string]any{
		"/api": &metav1.APIVersions{TypeMeta: metav1.TypeMeta{Kind: "APIVersions"}, Versions: []string{"v1"}},
		"/api/v1": &metav1.APIResourceList{
			TypeMeta: metav1.TypeMeta{Kind: "APIResourceList"}, GroupVersion: "v1",
			APIResources: []metav1.APIResource{{Name: "lists", SingularName: "list", Kind: "List", Verbs: metav1.Verbs{}}},
		},
	} {
		s.Handler.NonGoRestfulMux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			responsewriters.WriteRawJSON(http.StatusOK, answer, w)
		})
	}
}
