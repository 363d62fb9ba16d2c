package release

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

const (
	// allWorkspaces is the wildcard that selects every workspace.
	allWorkspaces = "*"
	// defaultWorkspace is the server's own workspace, which kcp does not manage.
	defaultWorkspace = "default"
	// fieldManager is the field manager for the patches of a release.
	fieldManager = "infra-apiserver-kcp-release"
)

// item contains the fields that a release uses, for objects of every kind.
type item struct {
	metav1.ObjectMeta `json:"metadata"`

	Spec struct {
		Record  *v1alpha1.RecordBinding `json:"record"`
		Default bool                    `json:"default"`
		// StaleReads is set only on an AtprotoRepo.
		StaleReads     v1alpha1.StaleReadsPolicy      `json:"staleReads"`
		Access         v1alpha1.RepoAccess            `json:"access"`
		CredentialsRef *v1alpha1.CredentialsReference `json:"credentialsRef"`
		// Release and DataRole are set only on a ComputeContract.
		Release  bool              `json:"release"`
		DataRole v1alpha1.DataRole `json:"dataRole"`
	} `json:"spec"`
	Status struct {
		Record     *v1alpha1.RecordStatus     `json:"record"`
		Phase      string                     `json:"phase"`
		Conditions []metav1.Condition         `json:"conditions"`
		Contracts  []v1alpha1.ContractStatus  `json:"contracts"`
		Requests   []v1alpha1.ContractRequest `json:"requests"`
		Attempt    *v1alpha1.ContractAttempt  `json:"attempt"`
	} `json:"status"`
}

// Server is a client that connects to infra-apiserver directly, not through an aggregator.
type Server struct {
	config *rest.Config
	http   *http.Client
}

// NewServer returns a client for config. It sends no request.
func NewServer(config *rest.Config) (*Server, error) {
	config = rest.AddUserAgent(rest.CopyConfig(config), "kcp-release")
	config.QPS = -1 // Client-side rate limiting is unnecessary, because the release waits for each response.
	config.WarningHandlerWithContext = rest.NoWarnings{}
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	return &Server{config: config, http: client}, nil
}

// in returns a client for one workspace.
func (s *Server) in(workspace string) (rest.Interface, error) {
	config := rest.CopyConfig(s.config)
	config.Host += "/clusters/" + workspace
	c, err := typed.NewForConfigAndClient(config, s.http)
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	return c.RESTClient(), nil
}

// list returns a workspace's objects of one resource, and the list's resourceVersion. If a
// resourceVersion is given, the server responds from its cache with a list that is at least that
// recent, even during a PDS outage. Otherwise the read is consistent. Use a consistent read only
// for resources that are not stored in a PDS.
func (s *Server) list(ctx context.Context, workspace, resource, version string) (items []item, at string, err error) {
	c, err := s.in(workspace)
	if err != nil {
		return nil, "", err
	}
	get := c.Get().Resource(resource)
	if version != "" {
		get = get.Param("resourceVersion", version).Param("resourceVersionMatch", string(metav1.ResourceVersionMatchNotOlderThan))
	}
	body, err := responseBody(get.Do(ctx))
	if err != nil {
		return nil, "", hint(fmt.Errorf("listing %s of workspace %s: %w", resource, workspace, err))
	}
	var all struct {
		Kind     string          `json:"kind"`
		Metadata metav1.ListMeta `json:"metadata"`
		Items    []item          `json:"items"`
	}
	if err := json.Unmarshal(body, &all); err != nil || !strings.HasSuffix(all.Kind, "List") {
		return nil, "", fmt.Errorf("listing %s of workspace %s: the response is not a list", resource, workspace)
	}
	return all.Items, all.Metadata.ResourceVersion, nil
}

// patch applies a merge patch if the object has not changed since it was read. It updates o with
// the result.
func (s *Server) patch(ctx context.Context, workspace, resource string, o *item, change map[string]any, subresource ...string) error {
	c, err := s.in(workspace)
	if err != nil {
		return err
	}
	meta, _ := change["metadata"].(map[string]any)
	if meta == nil {
		meta = map[string]any{}
	}
	meta["uid"], meta["resourceVersion"] = o.UID, o.ResourceVersion
	change["metadata"] = meta
	data, err := json.Marshal(change)
	if err != nil {
		return fmt.Errorf("patch: %w", err)
	}
	body, err := responseBody(c.Patch(types.MergePatchType).Resource(resource).Name(o.Name).SubResource(subresource...).
		Param("fieldManager", fieldManager).Body(data).Do(ctx))
	if err != nil {
		return err
	}
	var now item
	if err := json.Unmarshal(body, &now); err != nil {
		return fmt.Errorf("patch: the response is not an object: %w", err)
	}
	*o = now
	return nil
}

// remove deletes an object if it has not changed since it was read.
func (s *Server) remove(ctx context.Context, workspace, resource string, o *item, propagation metav1.DeletionPropagation) error {
	c, err := s.in(workspace)
	if err != nil {
		return err
	}
	options := &metav1.DeleteOptions{
		TypeMeta:          metav1.TypeMeta{Kind: "DeleteOptions", APIVersion: "v1"},
		Preconditions:     &metav1.Preconditions{UID: &o.UID, ResourceVersion: &o.ResourceVersion},
		PropagationPolicy: &propagation,
	}
	data, err := json.Marshal(options)
	if err != nil {
		return fmt.Errorf("deletion: %w", err)
	}
	return c.Delete().Resource(resource).Name(o.Name).Body(data).Do(ctx).Error()
}

// responseBody returns the body of a response, or an error with the server's message.
func responseBody(r rest.Result) ([]byte, error) {
	if err := r.Error(); err != nil {
		return nil, err
	}
	return r.Raw()
}

// hint adds a remedy to errors that are caused by the wrong kubeconfig or missing permissions.
func hint(err error) error {
	switch {
	case apierrors.IsNotFound(err):
		return fmt.Errorf("%w: the kubeconfig must point to infra-apiserver itself, run with --workspaces, not to a cluster "+
			"that aggregates it", err)
	case apierrors.IsForbidden(err):
		return fmt.Errorf("%w; the kubeconfig must point to infra-apiserver itself, and its user needs the verb access on the "+
			"path of the workspace (nonResourceURLs /clusters/WORKSPACE, or /clusters/* for all), in addition to permissions "+
			"on the objects", err)
	}
	return err
}
