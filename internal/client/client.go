package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	clientscheme "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/scheme"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	hostingscheme "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/scheme"
	hosting "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
)

// Client calls the API of one workspace.
type Client struct {
	// API is the typed client for socialweb.computer.
	API typed.SocialwebV1alpha1Interface
	// Hosting is the typed client for hosting.socialweb.computer.
	Hosting hosting.HostingV1alpha1Interface
	// DialGuest opens the connections to guests. If it is nil, they start at this computer.
	DialGuest Dialer
	// failFast limits the retries of reads. See FailFast.
	failFast bool
	// cached makes Get and Each read the server's cache. See ReadOrUseCache.
	cached bool
}

// Dialer opens a TCP connection.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// New returns a client for the workspace that config selects.
func New(config *rest.Config) (*Client, error) {
	api, err := typed.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	hosts, err := hosting.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	return &Client{API: api, Hosting: hosts}, nil
}

// FailFast returns a client whose Get and Each retry only once if the server asks for a retry. By
// default, client-go retries ten times, which hides an outage from a waiting user.
func (c *Client) FailFast() *Client {
	quick := *c
	quick.failFast = true
	return &quick
}

// ReadOrUseCache calls read with a FailFast client. If the server reports an outage, such as that of a
// PDS, it repeats the call with a client that reads the server's cache, and prints a warning. The cache
// cannot prove that an object is absent, so the outage is then the result.
func (c *Client) ReadOrUseCache(warnings io.Writer, read func(*Client) error) error {
	outage := read(c.FailFast())
	unavailable := apierrors.IsServiceUnavailable(outage) || apierrors.IsTimeout(outage)
	if !unavailable || apierrors.IsUnexpectedServerError(outage) {
		return outage
	}
	cache := c.FailFast()
	cache.cached = true
	err := read(cache)
	if IsAbsent(err) || IsOutage(err) {
		return outage
	}
	fmt.Fprintf(warnings, "Warning: using the API server's cache, which may lack recent changes: %v\n", outage)
	return err
}

func (c *Client) read(k *Kind) *rest.Request {
	api := c.API.RESTClient()
	if k.Hosting {
		api = c.Hosting.RESTClient()
	}
	r := api.Get().Resource(k.Resource)
	if c.failFast {
		r.MaxRetries(1)
	}
	return r
}

func codecOf(k *Kind) runtime.ParameterCodec {
	if k.Hosting {
		return hostingscheme.ParameterCodec
	}
	return clientscheme.ParameterCodec
}

// Get reads an object of any kind.
func (c *Client) Get(ctx context.Context, t Target) (runtime.Object, error) {
	obj := t.Kind.New()
	request := c.read(t.Kind).Name(t.Name)
	if c.cached {
		request.Param("resourceVersion", "0")
	}
	err := request.Do(ctx).Into(obj)
	return obj, err
}

// Deployment reads an Infra or an EphemeralInfra.
func (c *Client) Deployment(ctx context.Context, t Target) (*Deployment, error) {
	obj, err := c.Get(ctx, t)
	if err != nil {
		return nil, err
	}
	return view.AsDeployment(obj), nil
}

// Repo reads an AtprotoRepo.
func (c *Client) Repo(ctx context.Context, name string) (*v1alpha1.AtprotoRepo, error) {
	return c.API.AtprotoRepos().Get(ctx, name, metav1.GetOptions{})
}

// ComputeContract reads a ComputeContract.
func (c *Client) ComputeContract(ctx context.Context, name string) (*v1alpha1.ComputeContract, error) {
	return c.API.ComputeContracts().Get(ctx, name, metav1.GetOptions{})
}

// pageSize is the number of objects in each page of a list. It matches kubectl's default.
const pageSize = 500

// Each calls the given function for every object of the kind k that matches the list options.
func (c *Client) Each(ctx context.Context, k *Kind, o metav1.ListOptions, do func(runtime.Object)) error {
	_, err := c.each(ctx, k, o, do)
	return err
}

// each is like Each, but also returns the resourceVersion of the list.
func (c *Client) each(ctx context.Context, k *Kind, o metav1.ListOptions, do func(runtime.Object)) (string, error) {
	o.Limit = pageSize
	if c.cached {
		o.ResourceVersion = "0"
	}
	for {
		list := k.NewList()
		if err := c.read(k).VersionedParams(&o, codecOf(k)).Do(ctx).Into(list); err != nil {
			return "", err
		}
		if err := meta.EachListItem(list, func(obj runtime.Object) error { do(obj); return nil }); err != nil {
			return "", err
		}
		m, err := meta.ListAccessor(list)
		if err != nil {
			return "", err
		}
		o.ResourceVersion = "" // The server refuses a version together with a continue token.
		if o.Continue = m.GetContinue(); o.Continue == "" {
			return m.GetResourceVersion(), nil
		}
	}
}

// Patch applies a strategic merge patch to an object, and returns the result.
func (c *Client) Patch(ctx context.Context, t Target, data []byte, o metav1.PatchOptions) (runtime.Object, error) {
	obj := t.Kind.New()
	err := c.API.RESTClient().Patch(types.StrategicMergePatchType).Resource(t.Kind.Resource).Name(t.Name).
		VersionedParams(&o, clientscheme.ParameterCodec).Body(data).Do(ctx).Into(obj)
	return obj, err
}

// Recovery returns a client for the subresources that recover guests.
func (c *Client) Recovery() recovery.Client { return recovery.Client{API: c.API.RESTClient()} }

// DefaultRepo returns the default AtprotoRepo.
func (c *Client) DefaultRepo(ctx context.Context) (*v1alpha1.AtprotoRepo, error) {
	repos, err := c.API.AtprotoRepos().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(repos.Items, func(r v1alpha1.AtprotoRepo) bool { return r.Spec.Default })
	if i < 0 {
		return nil, errors.New("there is no default AtprotoRepo: set spec.default on the one of your account")
	}
	return &repos.Items[i], nil
}

// OwnRepos returns the names of the AtprotoRepos for which the workspace has credentials.
func (c *Client) OwnRepos(ctx context.Context) ([]string, error) {
	repos, err := c.API.AtprotoRepos().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	var names []string
	for i := range repos.Items {
		if repo := &repos.Items[i]; repo.Spec.CredentialsRef != nil && repo.Spec.Access != v1alpha1.AccessNone {
			names = append(names, repo.Name)
		}
	}
	return names, nil
}

// IsOutage reports whether a request has failed because the API server is unreachable, starting or overloaded.
func IsOutage(err error) bool {
	if status := apierrors.APIStatus(nil); errors.As(err, &status) {
		return status.Status().Code >= http.StatusInternalServerError || apierrors.IsTooManyRequests(err)
	}
	_, failed := errors.AsType[*url.Error](err)
	return failed || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.ErrUnexpectedEOF)
}
