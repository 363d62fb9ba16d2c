package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apisv1alpha2 "github.com/kcp-dev/sdk/apis/apis/v1alpha2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// checkEndpoints reports a fault if the new URLs would direct shards away from a server that stores
// objects. After such a change, the workspaces would no longer see those objects. If the server at
// the old URLs does not respond, the check is inconclusive and does not block the change.
func (o *Options) checkEndpoints(ctx context.Context, w *workspace, manifest *unstructured.Unstructured, r *Report) error {
	left, err := w.removedURLs(ctx, manifest, o.URLs)
	if err != nil || len(left) == 0 || o.Force {
		return err
	}
	var e apisv1alpha2.APIExport
	if exists, err := w.get(ctx, apiExports, o.Export, &e); err != nil || !exists {
		return err // Without an export, no workspace can be bound.
	}
	const remedy = "if this is the same server at a new URL, rerun with --force-conflicts; otherwise also pass the existing URL"
	leads := fmt.Sprintf("%s directs shards to %s, which is not listed in --url", label(manifest), strings.Join(left, ", "))
	workspaces, objects, err := w.count(ctx, &e)
	total := 0
	for _, n := range objects {
		total += n
	}
	switch {
	case errors.Is(err, errNoEndpoints): // no shard has a workspace that binds it
	case err != nil:
		r.unknown(Finding{fmt.Sprintf("%s; cannot determine whether tenants have objects there: %v", leads, err), remedy})
	case total > 0:
		r.fault(Finding{fmt.Sprintf("%s; %s", leads, formatUsage(workspaces, objects)), remedy})
	}
	return nil
}

// removedURLs returns the URLs of the existing InfraEndpointSlice that are not in urls.
func (w *workspace) removedURLs(ctx context.Context, manifest *unstructured.Unstructured, urls []string) ([]string, error) {
	client, err := w.at(manifest)
	if err != nil {
		return nil, err
	}
	have, err := client.Get(ctx, manifest.GetName(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", label(manifest), err)
	}
	endpoints, _, err := unstructured.NestedSlice(have.Object, "status", "endpoints")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", label(manifest), err)
	}
	var out []string
	for _, e := range endpoints {
		m, ok := e.(map[string]any)
		if !ok {
			continue
		}
		if u, ok := m["url"].(string); ok && !slices.Contains(urls, u) {
			out = append(out, u)
		}
	}
	return out, nil
}
