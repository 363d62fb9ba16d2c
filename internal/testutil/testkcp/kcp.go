package testkcp

import (
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	apisv1alpha1 "github.com/kcp-dev/sdk/apis/apis/v1alpha1"
	apisv1alpha2 "github.com/kcp-dev/sdk/apis/apis/v1alpha2"
	conditions "github.com/kcp-dev/sdk/apis/third_party/conditions/apis/conditions/v1alpha1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// Names and credentials that are the same for every KCP.
const (
	// Export is the name of the APIExport.
	Export = "computecontracts"
	// Provider is the logical cluster that contains the APIExport.
	Provider = "2provider"
	// Token is the only bearer token that the server accepts.
	Token = "kcp-token"
)

// KCP is a fake kcp with one APIExport.
type KCP struct {
	// Config is the client configuration for the provider workspace.
	Config *rest.Config

	server *httptest.Server
	shards []*Shard

	mu sync.Mutex // guards the fields below, and the state of the shards
	// fault intercepts requests. It returns true if it has written the response.
	fault    func(http.ResponseWriter, *http.Request) bool
	requests []string
	notValid string
	unlisted bool
	claims   bool
	version  Version
	// objects contains the objects of the provider workspace, by resource and name.
	objects map[string]map[string]*unstructured.Unstructured
}

// Start starts a KCP with the given number of shards. It is stopped when the test ends.
func Start(t testing.TB, shards int) *KCP {
	t.Helper()
	k := &KCP{claims: true, objects: map[string]map[string]*unstructured.Unstructured{}}
	for i := range shards {
		k.shards = append(k.shards, &Shard{kcp: k, root: "/shard-" + string(rune('a'+i)) + "/services/apiexport/" + Provider + "/" + Export, workspaces: map[string]*workspace{}, deleted: map[string][]string{}, conditions: map[string][]metav1.Condition{}})
	}
	k.server = httptest.NewUnstartedServer(k)
	k.server.EnableHTTP2 = true
	k.server.StartTLS()
	t.Cleanup(k.server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: k.server.Certificate().Raw})
	k.Config = &rest.Config{Host: k.server.URL + "/clusters/root:provider", BearerToken: Token, TLSClientConfig: rest.TLSClientConfig{CAData: ca}}
	return k
}

// Kubeconfig writes Config to a kubeconfig file and returns its path.
func (k *KCP) Kubeconfig(t testing.TB) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "kcp.kubeconfig")
	c := clientcmdapi.NewConfig()
	c.Clusters["kcp"] = &clientcmdapi.Cluster{Server: k.Config.Host, CertificateAuthorityData: k.Config.CAData}
	c.AuthInfos["kcp"] = &clientcmdapi.AuthInfo{Token: Token}
	c.Contexts["kcp"] = &clientcmdapi.Context{Cluster: "kcp", AuthInfo: "kcp"}
	c.CurrentContext = "kcp"
	if err := clientcmd.WriteToFile(*c, file); err != nil {
		t.Fatal(err)
	}
	return file
}

// Shard returns the shard with index i.
func (k *KCP) Shard(i int) *Shard { return k.shards[i] }

// Fail lets f intercept requests. If f returns true, the server does not handle the request. Pass
// nil to restore normal operation.
func (k *KCP) Fail(f func(http.ResponseWriter, *http.Request) bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.fault = f
}

// Invalidate makes the endpoint slice report that the export is invalid, and removes the slice's
// endpoints. A real kcp does the same while the export is unavailable. An empty reason makes the
// export valid again.
func (k *KCP) Invalidate(reason string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.notValid = reason
}

// Unlist removes all endpoints from the endpoint slice, which still reports a valid export.
func (k *KCP) Unlist(yes bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unlisted = yes
}

// ClaimSecrets sets whether the APIExport has a permission claim for Secrets.
func (k *KCP) ClaimSecrets(yes bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.claims = yes
}

// Requests returns the paths that were requested since the last call.
func (k *KCP) Requests() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := k.requests
	k.requests = nil
	return out
}

// ServeHTTP implements http.Handler.
func (k *KCP) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	k.mu.Lock()
	k.requests = append(k.requests, r.URL.Path)
	fault := k.fault
	k.mu.Unlock()
	if fault != nil && fault(w, r) {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if r.Header.Get("Authorization") != "Bearer "+Token {
		Refuse(w, apierrors.NewUnauthorized("Unauthorized"))
		return
	}
	if r.URL.Path == "/clusters/root:provider/apis/apis.kcp.io/v1alpha1/apiexportendpointslices/"+Export {
		answer(w, k.slice())
		return
	}
	if r.URL.Path == "/clusters/root:provider/apis/tenancy.kcp.io/v1alpha1/workspacetypes/"+Export && r.Method == http.MethodGet && k.objects["workspacetypes"][Export] == nil {
		k.workspaceType(w)
		return
	}
	for _, s := range k.shards {
		for root, serve := range map[string]func(http.ResponseWriter, *http.Request, string, string){s.root: s.serve, s.terminating(): s.serveTerminating} {
			if rest, ok := strings.CutPrefix(r.URL.Path, root+"/clusters/"); ok {
				ws, path, _ := strings.Cut(rest, "/")
				serve(w, r, ws, path)
				return
			}
		}
	}
	if strings.Contains(r.URL.Path, "/apiexportendpointslices/") {
		Refuse(w, apierrors.NewNotFound(schema.GroupResource{Group: "apis.kcp.io", Resource: "apiexportendpointslices"}, r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]))
		return
	}
	if path, ok := strings.CutPrefix(r.URL.Path, providerPath+"/"); ok {
		k.serveProvider(w, r, "/"+path)
		return
	}
	http.NotFound(w, r)
}

// slice returns the APIExportEndpointSlice. A shard without bindings has no endpoint.
func (k *KCP) slice() *apisv1alpha1.APIExportEndpointSlice {
	s := &apisv1alpha1.APIExportEndpointSlice{ObjectMeta: metav1.ObjectMeta{Name: Export}}
	s.Spec.APIExport.Name = Export
	valid := corev1.ConditionTrue
	if k.notValid != "" {
		valid = corev1.ConditionFalse
	}
	s.Status.Conditions = conditions.Conditions{
		{Type: apisv1alpha2.APIExportValid, Status: valid, Reason: k.notValid},
		{Type: apisv1alpha1.PartitionValid, Status: corev1.ConditionTrue},
	}
	if k.notValid != "" || k.unlisted {
		return s
	}
	for _, shard := range k.shards {
		if len(shard.workspaces) > 0 {
			s.Status.APIExportEndpoints = append(s.Status.APIExportEndpoints, apisv1alpha1.APIExportEndpoint{URL: k.server.URL + shard.root})
		}
	}
	return s
}

// Refuse writes an API error as the response.
func Refuse(w http.ResponseWriter, err *apierrors.StatusError) {
	status := err.ErrStatus
	status.Kind, status.APIVersion = "Status", "v1"
	write(w, int(status.Code), &status)
}

func answer(w http.ResponseWriter, o runtime.Object) { write(w, http.StatusOK, o) }

func write(w http.ResponseWriter, code int, o any) {
	body, err := json.Marshal(o)
	if err != nil {
		http.Error(w, err.Error(), http.StatusTeapot)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(body) // the client may have disconnected
}

// sorted returns the sorted keys of a map.
func sorted[V any](m map[string]V) []string {
	var out []string
	for k := range m {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}
