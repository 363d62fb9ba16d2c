package reconcile

import (
	"fmt"
	"net/http"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/flowcontrol"
	"k8s.io/utils/lru"

	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/scheme"
	socialweb "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	hostingversioned "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned"
	hostingscheme "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/scheme"
	hosting "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
)

// Clients of one server: one for each workspace, over the same connections and within
// the same limit.
type Clients struct {
	config rest.Config
	http   *http.Client
	// workspaces says that the server has a door for each.
	workspaces bool
	made       *lru.Cache // workspace → *inWorkspace
}

// clientsKept bounds the workspaces whose clients are kept, those that were worked in
// last: workspaces come and go. Another is made at no cost but memory.
const clientsKept = 4096

// NewClients makes them. workspaces says that the server has a door /clusters/<workspace>
// for each workspace, and that all are meant.
func NewClients(config *rest.Config, workspaces bool) (*Clients, error) {
	c := &Clients{config: *config, workspaces: workspaces, made: lru.New(clientsKept)}
	if c.config.UserAgent == "" {
		c.config.UserAgent = rest.DefaultKubernetesUserAgent()
	}
	if c.config.RateLimiter == nil && c.config.QPS > 0 {
		c.config.RateLimiter = flowcontrol.NewTokenBucketRateLimiter(c.config.QPS, max(c.config.Burst, 1))
	}
	var err error
	if c.http, err = rest.HTTPClientFor(&c.config); err != nil {
		return nil, fmt.Errorf("client of the API: %w", err)
	}
	return c, nil
}

// inWorkspace are the clients of a workspace, one for each group.
type inWorkspace struct {
	socialweb *socialweb.SocialwebV1alpha1Client
	hosting   *hosting.HostingV1alpha1Client
}

// Socialweb is the client of socialweb.computer in a workspace.
func (c *Clients) Socialweb(workspace string) (socialweb.SocialwebV1alpha1Interface, error) {
	made, err := c.in(workspace)
	if err != nil {
		return nil, err
	}
	return made.socialweb, nil
}

// Hosting is the client of hosting.socialweb.computer in a workspace.
func (c *Clients) Hosting(workspace string) (hosting.HostingV1alpha1Interface, error) {
	made, err := c.in(workspace)
	if err != nil {
		return nil, err
	}
	return made.hosting, nil
}

func (c *Clients) in(workspace string) (*inWorkspace, error) {
	if !c.workspaces {
		workspace = ""
	}
	if made, ok := c.made.Get(workspace); ok {
		return made.(*inWorkspace), nil
	}
	ours, err := c.rest(workspace, v1alpha1.SchemeGroupVersion, scheme.Codecs.WithoutConversion())
	if err != nil {
		return nil, err
	}
	hosted, err := c.rest(workspace, hostingv1alpha1.SchemeGroupVersion, hostingscheme.Codecs.WithoutConversion())
	if err != nil {
		return nil, err
	}
	made := &inWorkspace{socialweb.New(noRetry{ours}), hosting.New(noRetry{hosted})}
	c.made.Add(workspace, made)
	return made, nil
}

// Seeing is the client of the informers: it sees all workspaces, and each object at
// its workspace.
func (c *Clients) Seeing() (versioned.Interface, error) {
	r, err := c.rest(c.all(), v1alpha1.SchemeGroupVersion, placingCodecs{scheme.Codecs.WithoutConversion()})
	if err != nil {
		return nil, err
	}
	return struct {
		versioned.Interface
		cachedReads
	}{Interface: versioned.New(r)}, nil
}

// SeeingHosting is Seeing for the group hosting.socialweb.computer.
func (c *Clients) SeeingHosting() (hostingversioned.Interface, error) {
	r, err := c.rest(c.all(), hostingv1alpha1.SchemeGroupVersion, placingCodecs{hostingscheme.Codecs.WithoutConversion()})
	if err != nil {
		return nil, err
	}
	return struct {
		hostingversioned.Interface
		cachedReads
	}{Interface: hostingversioned.New(r)}, nil
}

// all is the workspace in which informers look.
func (c *Clients) all() string {
	if c.workspaces {
		return allWorkspaces
	}
	return ""
}

// cachedReads keeps informers from streaming their first list: that is a consistent
// read, which fails while a PDS is away. They list what the server has in its cache.
type cachedReads struct{}

// IsWatchListSemanticsUnSupported is asked by reflectors.
func (cachedReads) IsWatchListSemanticsUnSupported() bool { return true }

func (c *Clients) rest(workspace string, gv schema.GroupVersion, codecs runtime.NegotiatedSerializer) (rest.Interface, error) {
	config := c.config
	config.GroupVersion, config.NegotiatedSerializer, config.APIPath = &gv, codecs, "/apis"
	if workspace != "" {
		config.APIPath = "/clusters/" + workspace + "/apis"
	}
	r, err := rest.RESTClientForConfigAndClient(&config, c.http)
	if err != nil {
		return nil, fmt.Errorf("client of the API: %w", err)
	}
	return r, nil
}
