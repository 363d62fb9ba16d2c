package export

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// DefaultExport is the default name of the APIExport.
const DefaultExport = "computecontracts"

// Client reads one APIExport. It uses one connection pool for all shards, and is safe for
// concurrent use.
type Client struct {
	export string
	// host is the URL of the workspace that contains the export, without a trailing slash.
	host string
	// The provider client sends requests to the export's workspace. The views client sends requests
	// to the virtual workspaces.
	provider, views *http.Client
}

// New returns a client for the named APIExport in the workspace that config points to. It sends no
// request, so an error means that the config or the name is invalid.
func New(config *rest.Config, export string) (*Client, error) {
	if msgs := validation.IsDNS1123Subdomain(export); len(msgs) > 0 {
		return nil, fmt.Errorf("APIExport %q: %s", export, msgs[0])
	}
	u, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, fmt.Errorf("kcp: %w", err)
	}
	c := &Client{export: export, host: strings.TrimRight(u.String(), "/")}
	if c.provider, err = clientOf(config); err != nil {
		return nil, err
	}
	if config.ServerName == "" {
		c.views = c.provider
		return c, nil
	}
	// The TLS ServerName in the config is valid only for the config's own server. Clear it for the
	// shards, which have different names.
	config = rest.CopyConfig(config)
	config.ServerName = ""
	c.views, err = clientOf(config)
	return c, err
}

// Load calls New with a kubeconfig file. The file's current context must point to the workspace
// that contains the export.
func Load(kubeconfig, export string) (*Client, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %q: %w", kubeconfig, err)
	}
	return New(config, export)
}

// Export returns the name of the APIExport.
func (c *Client) Export() string { return c.export }

// CloseIdle closes the idle connections.
func (c *Client) CloseIdle() {
	c.provider.CloseIdleConnections()
	c.views.CloseIdleConnections()
}

// clientOf returns an HTTP client for config. The client does not follow redirects, so that it
// sends its credentials only to the requested server.
func clientOf(config *rest.Config) (*http.Client, error) {
	config = rest.CopyConfig(config)
	if config.UserAgent == "" {
		config.UserAgent = rest.DefaultKubernetesUserAgent()
	}
	made, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, fmt.Errorf("kcp: %w", err)
	}
	return &http.Client{Transport: made.Transport, CheckRedirect: func(*http.Request, []*http.Request) error {
		return errRedirect
	}}, nil
}

var errRedirect = errors.New("the server returned a redirect, which is not followed")
