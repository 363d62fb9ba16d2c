package setup

import (
	"context"
	"fmt"
	"slices"

	cachev1alpha1 "github.com/kcp-dev/sdk/apis/cache/v1alpha1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
)

// cachedResource contains the fields that CachedResource and ClusterCachedResource have in common.
type cachedResource struct {
	metav1.ObjectMeta `json:"metadata"`

	Spec struct {
		cachev1alpha1.GroupVersionResource `json:",inline"`

		// Names restricts the replication to these objects. It is empty before kcp v0.33.
		Names []string `json:"names"`
	} `json:"spec"`
	Status cachev1alpha1.CachedResourceStatus `json:"status"`
}

// findCached looks for an existing object that replicates the same resource as the manifest. It
// returns nil if there is none. For each resource, kcp allows only one such object, whose name
// depends on who created it.
func (w *workspace) findCached(ctx context.Context, manifest *unstructured.Unstructured) (*cachedResource, error) {
	var want cachedResource
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(manifest.Object, &want); err != nil {
		return nil, err
	}
	client, err := w.at(manifest)
	if err != nil {
		return nil, err
	}
	list, err := client.List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", resources[manifest.GetKind()], err)
	}
	for i := range list.Items {
		var have cachedResource
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(list.Items[i].Object, &have); err != nil {
			return nil, fmt.Errorf("%s: %w", label(&list.Items[i]), err)
		}
		if have.Spec.GroupVersionResource == want.Spec.GroupVersionResource {
			return &have, nil
		}
	}
	return nil, nil
}

// cached returns a check that passes if kcp replicates the named InfraEndpointSlice to its shards.
func (w *workspace) cached(manifest *unstructured.Unstructured, slice string) check {
	return func(ctx context.Context) (*Finding, error) {
		have, err := w.findCached(ctx, manifest)
		if err != nil {
			return nil, err
		}
		if have == nil {
			return &Finding{
				fmt.Sprintf("no %s replicates the InfraEndpointSlice %s: shards cannot discover this server", manifest.GetKind(), slice),
				"start every shard with " + flagGate + ", and read the log of this workspace's shard",
			}, nil
		}
		what := "the " + manifest.GetKind() + " " + have.Name
		if names := have.Spec.Names; len(names) > 0 && !slices.Contains(names, slice) {
			return &Finding{
				fmt.Sprintf("%s does not list %s in spec.names: shards cannot discover this server", what, slice),
				"kcp allows only one for each resource: add the name, or use another provider workspace",
			}, nil
		}
		return cachedFault(what, &have.Status), nil
	}
}
