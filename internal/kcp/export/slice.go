package export

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	apisv1alpha1 "github.com/kcp-dev/sdk/apis/apis/v1alpha1"
	apisv1alpha2 "github.com/kcp-dev/sdk/apis/apis/v1alpha2"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// Slice summarizes the APIExportEndpointSlice that has the same name as the export.
type Slice struct {
	// URLs are the addresses of the virtual workspaces, without trailing slashes. A shard has a URL
	// only if one of its workspaces binds the export.
	URLs []string
	// Incomplete explains why URLs may be incomplete. It is nil if the list is complete.
	Incomplete error
}

// Slice reads the export's APIExportEndpointSlice. It returns an error if any URL is invalid.
func (c *Client) Slice(ctx context.Context) (*Slice, error) {
	var s apisv1alpha1.APIExportEndpointSlice
	at := c.host + "/apis/" + apisv1alpha1.SchemeGroupVersion.String() + "/apiexportendpointslices/" + c.export
	if err := get(ctx, c.provider, at, &s); err != nil {
		if apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("APIExportEndpointSlice %s was not found in the kubeconfig's workspace: create one for the "+
				"APIExport %s, and check that the kubeconfig points to the export's workspace (%s)",
				c.export, c.export, err.Error())
		}
		return nil, fmt.Errorf("APIExportEndpointSlice %s: %w", c.export, err)
	}
	if s.Spec.APIExport.Name != c.export {
		return nil, fmt.Errorf("APIExportEndpointSlice %s refers to the APIExport %q: it must refer to the APIExport with the "+
			"same name as the slice", c.export, s.Spec.APIExport.Name)
	}
	out := &Slice{Incomplete: checkComplete(&s)}
	for _, e := range s.Status.APIExportEndpoints {
		u, err := url.Parse(e.URL)
		if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
			return nil, fmt.Errorf("APIExportEndpointSlice %s has an endpoint that is not the https URL of a server", c.export)
		}
		out.URLs = append(out.URLs, strings.TrimRight(e.URL, "/"))
	}
	return out, nil
}

// checkComplete returns an error if the slice's endpoints may be incomplete. That is the case
// before kcp has reconciled the slice, and when the export or the partition is missing or
// unreadable.
func checkComplete(s *apisv1alpha1.APIExportEndpointSlice) error {
	valid := false
	for _, c := range s.Status.Conditions {
		if c.Status != corev1.ConditionTrue {
			return fmt.Errorf("APIExportEndpointSlice %s: condition %s is %s: %s", s.Name, c.Type, c.Status, c.Message)
		}
		valid = valid || c.Type == apisv1alpha2.APIExportValid
	}
	if !valid {
		return errors.New("APIExportEndpointSlice " + s.Name + " has no condition " + string(apisv1alpha2.APIExportValid) + " yet")
	}
	return nil
}

// Provider extracts the name of the export's workspace from a virtual workspace URL. It returns ""
// if the URL does not end with the export's name.
func (c *Client) Provider(view string) string {
	if before, ok := strings.CutSuffix(view, "/"+c.export); ok {
		return before[strings.LastIndexByte(before, '/')+1:]
	}
	return ""
}
