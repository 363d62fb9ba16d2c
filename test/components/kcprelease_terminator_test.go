package components

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// If a workspace has the provider's WorkspaceType, deleting the workspace releases it
// automatically. The deletion in kcp completes only after the controller has finished the release.
func TestDeletedWorkspaceIsReleased(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.populate()
	others, records := s.versions("default"), s.records()
	shard := s.kcp.Shard(0)

	var refused atomic.Bool
	s.kcp.Fail(func(w http.ResponseWriter, r *http.Request) bool { // The shard is unavailable at first.
		if !strings.Contains(r.URL.Path, "/terminatingworkspaces/") {
			return false
		}
		w.WriteHeader(http.StatusBadGateway)
		refused.Store(true)
		return true
	})
	shard.Delete("goes")
	s.eventually("a request to fail", func(context.Context) (bool, error) { return refused.Load(), nil })
	s.kcp.Fail(nil)
	s.eventually("the release of its contract", func(ctx context.Context) (bool, error) {
		cc, err := s.in("goes").ComputeContracts().Get(ctx, "infra-web-front", metav1.GetOptions{})
		return err == nil && cc.Spec.Release, err
	})
	if awaited := shard.Awaited("goes"); len(awaited) != 2 {
		t.Errorf("terminators = %q, want both while the guest is still rented", awaited)
	}
	s.pds.Stop()
	if _, err := s.in("goes").ComputeContracts().Patch(t.Context(), "infra-web-front", types.MergePatchType, []byte(`{"status":{"phase":"Released"}}`), metav1.PatchOptions{}, "status"); err != nil {
		t.Fatal(err)
	}
	s.eventually("the end of the guest during the outage", func(ctx context.Context) (bool, error) {
		list, err := s.in("goes").Infras().List(ctx, metav1.ListOptions{ResourceVersion: "0", FieldSelector: "metadata.name=web"})
		return err == nil && len(list.Items) == 1 && len(list.Items[0].Status.Requests) == 0, err
	})
	s.startPDS()
	s.eventually("the removal of the terminator", func(context.Context) (bool, error) { return len(shard.Awaited("goes")) == 1, nil })
	s.requirePublished("web", "released")
	if left := s.versions("goes"); len(left) > 0 {
		t.Errorf("remaining objects = %v, want none", left)
	}
	if after := s.versions("default"); !maps.Equal(after, others) {
		t.Errorf("objects in the default workspace = %v, want %v", after, others)
	}
	if after := s.records(); !slices.Equal(after, records) {
		t.Errorf("records = %q, want %q", after, records)
	}
}
