package framework

import (
	"fmt"
	"net/http"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/flowcontrol"
	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/util/typemeta"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/scheme"
	socialweb "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	hostingscheme "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/scheme"
	hosting "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
)

// Clients provides a client for each workspace of one server. The clients share connections and a rate limit.
type Clients struct {
	config rest.Config
	http   *http.Client
	// workspaces is true if the server has an endpoint for each workspace.
	workspaces  bool
	byWorkspace *lru.Cache // workspace → *workspaceClients
}

var socialwebCodecs, hostingCodecs = typemeta.ClientCodecs(scheme.Scheme), typemeta.ClientCodecs(hostingscheme.Scheme)

// maxCachedClients limits how many workspaces have cached clients. An evicted client is cheap to recreate.
const maxCachedClients = 4096

// NewClients returns the clients for a server. If the workspaces argument is true, the clients use
// the endpoints /clusters/<workspace>, and informers watch all workspaces.
func NewClients(config *rest.Config, workspaces bool) (*Clients, error) {
	c := &Clients{config: *config, workspaces: workspaces, byWorkspace: lru.New(maxCachedClients)}
	if c.config.UserAgent == "" {
		c.config.UserAgent = rest.DefaultKubernetesUserAgent()
	}
	if c.config.RateLimiter == nil && c.config.QPS > 0 {
		c.config.RateLimiter = flowcontrol.NewTokenBucketRateLimiter(c.config.QPS, max(c.config.Burst, 1))
	}
	var err error
	if c.http, err = rest.HTTPClientFor(&c.config); err != nil {
		return nil, fmt.Errorf("create API client: %w", err)
	}
	return c, nil
}

// workspaceClients holds one client per API group.
type workspaceClients struct {
	socialweb *socialweb.SocialwebV1alpha1Client
	hosting   *hosting.HostingV1alpha1Client
}

// Socialweb returns the client for socialweb.computer in a workspace.
func (c *Clients) Socialweb(workspace string) (socialweb.SocialwebV1alpha1Interface, error) {
	made, err := c.in(workspace)
	if err != nil {
		return nil, err
	}
	return made.socialweb, nil
}

// Hosting returns the client for hosting.socialweb.computer in a workspace.
func (c *Clients) Hosting(workspace string) (hosting.HostingV1alpha1Interface, error) {
	made, err := c.in(workspace)
	if err != nil {
		return nil, err
	}
	return made.hosting, nil
}

func (c *Clients) in(workspace string) (*workspaceClients, error) {
	if !c.workspaces {
		workspace = ""
	}
	if made, ok := c.byWorkspace.Get(workspace); ok {
		return made.(*workspaceClients), nil
	}
	ours, err := c.rest(workspace, v1alpha1.SchemeGroupVersion, socialwebCodecs)
	if err != nil {
		return nil, err
	}
	hosted, err := c.rest(workspace, hostingv1alpha1.SchemeGroupVersion, hostingCodecs)
	if err != nil {
		return nil, err
	}
	made := &workspaceClients{socialweb.New(noRetry{ours}), hosting.New(noRetry{hosted})}
	c.byWorkspace.Add(workspace, made)
	return made, nil
}

// InformerClient returns a client that reads all workspaces and sets each object's namespace to its workspace.
func (c *Clients) InformerClient() (versioned.Interface, error) {
	r, err := c.informerREST(v1alpha1.SchemeGroupVersion, socialwebCodecs)
	if err != nil {
		return nil, err
	}
	return struct {
		versioned.Interface
		cachedReads
	}{Interface: versioned.New(r)}, nil
}

// informerREST returns a client that reads all workspaces.
func (c *Clients) informerREST(gv schema.GroupVersion, codecs runtime.NegotiatedSerializer) (rest.Interface, error) {
	workspace := ""
	if c.workspaces {
		workspace = allWorkspaces
	}
	return c.rest(workspace, gv, namespacingCodecs{codecs})
}

// cachedReads disables streaming lists, so that the server answers an informer's list requests from
// its cache. A streaming list requires a consistent read, which fails while a PDS is unavailable.
type cachedReads struct{}

// IsWatchListSemanticsUnSupported disables streaming lists in reflectors.
func (cachedReads) IsWatchListSemanticsUnSupported() bool { return true }

func (c *Clients) rest(workspace string, gv schema.GroupVersion, codecs runtime.NegotiatedSerializer) (rest.Interface, error) {
	config := c.config
	config.GroupVersion, config.NegotiatedSerializer, config.APIPath = &gv, codecs, "/apis"
	if workspace != "" {
		config.APIPath = "/clusters/" + workspace + "/apis"
	}
	r, err := rest.RESTClientForConfigAndClient(&config, c.http)
	if err != nil {
		return nil, fmt.Errorf("create API client: %w", err)
	}
	return r, nil
}
