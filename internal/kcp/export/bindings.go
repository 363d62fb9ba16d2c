package export

import (
	"context"
	"fmt"
	"net/url"
	"strconv"

	apisv1alpha2 "github.com/kcp-dev/sdk/apis/apis/v1alpha2"
)

// pageSize is the number of APIBindings per list request. Each APIBinding is a few KiB.
const pageSize = 250

// AllWorkspaces is the wildcard that selects every workspace on a shard.
const AllWorkspaces = "*"

// BindingsIn lists the export's APIBindings in one workspace, or in AllWorkspaces. The view
// argument is the URL of the virtual workspace to query. kcp returns 403 for a single workspace
// that has no binding. BindingsIn never returns a partial list.
func (c *Client) BindingsIn(ctx context.Context, view, workspace string) ([]apisv1alpha2.APIBinding, error) {
	at := view + "/clusters/" + workspace + "/apis/" + apisv1alpha2.SchemeGroupVersion.String() + "/apibindings"
	query := url.Values{"limit": {strconv.Itoa(pageSize)}}
	provider := c.Provider(view)
	var out []apisv1alpha2.APIBinding
	for {
		var page apisv1alpha2.APIBindingList
		if err := c.Get(ctx, at+"?"+query.Encode(), &page); err != nil {
			return nil, fmt.Errorf("APIBindings of the APIExport %s: %w", c.export, err)
		}
		if page.Kind != "APIBindingList" {
			return nil, fmt.Errorf("APIBindings of the APIExport %s: kcp returned unexpected kind %q", c.export, page.Kind)
		}
		for i := range page.Items {
			if c.binds(&page.Items[i], provider) {
				out = append(out, page.Items[i])
			}
		}
		if page.Continue == "" {
			return out, nil
		}
		query.Set("continue", page.Continue)
	}
}

// binds reports whether b refers to this export. If an export has a permission claim on
// apibindings, kcp also lists the bindings of other exports.
func (c *Client) binds(b *apisv1alpha2.APIBinding, provider string) bool {
	ref := b.Spec.Reference.Export
	if ref == nil || ref.Name != c.export {
		return false
	}
	return provider == "" || b.Status.APIExportClusterName == "" || b.Status.APIExportClusterName == provider
}
