package installation

import (
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
	genericapiserver "k8s.io/apiserver/pkg/server"
)

// serveCoreGroup serves discovery for a minimal core group, v1, whose only kind is List. The
// command `kubectl get -o yaml` prints several objects as a v1 List. If discovery did not include
// the core group, kubectl would refuse to apply that output. In a cluster, kube-apiserver serves
// the group.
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
