package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apisv1alpha1 "github.com/kcp-dev/sdk/apis/apis/v1alpha1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
)

// shard describes a kcp shard. From this server's URLs, a shard uses the one that starts with the
// shard's prefix.
type shard struct {
	// name identifies the shard in messages.
	name string
	// prefix is the shard's virtual workspace URL.
	prefix string
}

// checkShards checks that exactly one of the URLs matches each shard.
func (w *workspace) checkShards(ctx context.Context, urls []string, r *Report) {
	found, err := w.shards(ctx)
	if err != nil || len(found) == 0 {
		if err == nil {
			err = errors.New("no shard publishes a URL")
		}
		r.unknown(Finding{
			fmt.Sprintf("cannot determine whether %s begins with the shards' virtual workspace URLs: %v", strings.Join(urls, ", "), err),
			"check manually: kubectl get shards.core.kcp.io -o custom-columns=:.metadata.name,:.spec.virtualWorkspaceURL in " +
				"the root workspace",
		})
		return
	}
	r.fault(match(found, urls)...)
}

// match checks that each shard matches exactly one URL, and returns a Finding for each shard that
// does not. A URL matches if it starts with the shard's prefix. The shards themselves apply the
// same rule.
func match(found []shard, urls []string) []Finding {
	var out []Finding
	for _, s := range found {
		var mine []string
		for _, u := range urls {
			if strings.HasPrefix(u, s.prefix) {
				mine = append(mine, u)
			}
		}
		switch len(mine) {
		case 1:
		case 0:
			out = append(out, Finding{
				fmt.Sprintf("%s uses the virtual workspace URL %s, which no --url begins with", s.name, s.prefix),
				fmt.Sprintf("route %[1]s/services/infra to this server and pass --url=%[1]s/services/infra; or start the shard "+
					"with a --shard-virtual-workspace-url that --url begins with", strings.TrimSuffix(s.prefix, "/")),
			})
		default:
			out = append(out, Finding{
				fmt.Sprintf("%s cannot choose between %s: all of them begin with %s", s.name, strings.Join(mine, ", "), s.prefix),
				"pass one --url for each virtual workspace URL",
			})
		}
	}
	return out
}

// shards lists the shards in the root workspace. If that fails, it derives their prefixes from the
// APIExportEndpointSlices in the provider workspace.
func (w *workspace) shards(ctx context.Context) ([]shard, error) {
	root, err := w.root()
	if err != nil {
		return nil, err
	}
	list, err := root.Resource(shards).List(ctx, metav1.ListOptions{})
	if err == nil {
		return shardsOf(list.Items), nil
	}
	known, sliceErr := w.dynamic.Resource(exportSlices).List(ctx, metav1.ListOptions{})
	if sliceErr != nil {
		return nil, fmt.Errorf("shards of the root workspace: %w", err)
	}
	return prefixesOf(known.Items)
}

func shardsOf(items []unstructured.Unstructured) []shard {
	var out []shard
	for _, item := range items {
		spec, _, _ := unstructured.NestedStringMap(item.Object, "spec") // spec is nil unless all of its values are strings.
		prefix := spec["virtualWorkspaceURL"]
		if prefix == "" {
			prefix = spec["baseURL"] // This is kcp's default.
		}
		if prefix != "" {
			out = append(out, shard{"the shard " + item.GetName(), prefix})
		}
	}
	return out
}

// prefixesOf returns the distinct prefixes of URLs that have the form
// <prefix>/services/apiexport/<cluster>/<export>.
func prefixesOf(items []unstructured.Unstructured) ([]shard, error) {
	var out []shard
	for _, item := range items {
		var s apisv1alpha1.APIExportEndpointSlice
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(item.Object, &s); err != nil {
			return nil, fmt.Errorf("APIExportEndpointSlice %s: %w", item.GetName(), err)
		}
		for _, e := range s.Status.APIExportEndpoints {
			prefix, _, ok := strings.Cut(e.URL, "/services/apiexport/")
			known := shard{"a shard", prefix}
			if ok && !slices.Contains(out, known) {
				out = append(out, known)
			}
		}
	}
	return out, nil
}
