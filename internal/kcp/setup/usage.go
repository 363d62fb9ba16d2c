package setup

import (
	"context"
	"errors"
	"fmt"

	apisv1alpha1 "github.com/kcp-dev/sdk/apis/apis/v1alpha1"
	apisv1alpha2 "github.com/kcp-dev/sdk/apis/apis/v1alpha2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// pageSize is the number of objects per list request.
const pageSize = 500

// errNoEndpoints means that an export has no virtual workspace URLs. A shard publishes a URL only
// if one of its workspaces binds the export.
var errNoEndpoints = errors.New("its APIExportEndpointSlice has no URLs")

// count returns the number of workspaces that bind an export. For each resource of this API group,
// it also returns how many objects those workspaces have. It reads each of the export's virtual
// workspaces.
func (w *workspace) count(ctx context.Context, e *apisv1alpha2.APIExport) (workspaces int, objects map[string]int, err error) {
	var slice apisv1alpha1.APIExportEndpointSlice
	exists, err := w.get(ctx, exportSlices, e.Name, &slice)
	if err != nil {
		return 0, nil, err
	}
	if !exists || len(slice.Status.APIExportEndpoints) == 0 {
		return 0, nil, errNoEndpoints
	}
	objects = map[string]int{}
	for _, endpoint := range slice.Status.APIExportEndpoints {
		client, err := w.wildcard(endpoint.URL)
		if err != nil {
			return 0, nil, err
		}
		n, err := countAll(ctx, client, apiBindings)
		if err != nil {
			return 0, nil, err
		}
		workspaces += n
		for _, r := range e.Spec.Resources {
			if r.Group != v1alpha1.GroupName {
				continue
			}
			n, err := countAll(ctx, client, v1alpha1.SchemeGroupVersion.WithResource(r.Name))
			if err != nil {
				return 0, nil, err
			}
			objects[r.Name] += n
		}
	}
	return workspaces, objects, nil
}

// countAll counts the objects of a resource with a paginated list.
func countAll(ctx context.Context, client dynamic.Interface, gvr schema.GroupVersionResource) (int, error) {
	n := 0
	for next := ""; ; {
		list, err := client.Resource(gvr).List(ctx, metav1.ListOptions{Limit: pageSize, Continue: next})
		if err != nil {
			return 0, fmt.Errorf("%s of all workspaces: %w", gvr.Resource, err)
		}
		n += len(list.Items)
		if next = list.GetContinue(); next == "" {
			return n, nil
		}
	}
}
