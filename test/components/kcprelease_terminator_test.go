package components

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/kcp/release"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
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

// The release of a guest cannot be published without the account, so only the operator can end the wait.
func TestDeletedWorkspaceWithoutItsAccountIsAbandoned(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.populate()
	attempt := fmt.Appendf(nil, `{"status":{"attempt":{"number":1,"repo":"bob","did":%[1]q,"holder":"h","startedAt":"2026-01-01T00:00:00Z",
		"rfp":{"uri":"at://%[1]s/computer.socialweb.market.rfp/the-award","cid":"bafyreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy"}}}}`, s.bob.DID)
	_, err := s.in("goes").ComputeContracts().Patch(t.Context(), "infra-web-front", types.MergePatchType, attempt, metav1.PatchOptions{}, "status")
	require.NoError(t, err)
	s.pds.Stop()
	shard := s.kcp.Shard(0)
	shard.Delete("goes")

	const cause = "the account of atprotorepo/bob cannot be written (Unavailable), so 1 guest(s) cannot be released"
	s.eventually("the cause in the workspace's status", func(context.Context) (bool, error) {
		return strings.Contains(shard.DeletionMessage("goes"), cause), nil
	})
	server, err := release.NewServer(s.dev.Config)
	require.NoError(t, err)
	all, err := server.Workspaces(t.Context())
	require.NoError(t, err)
	require.Empty(t, all[0].Obstacles, "the default workspace is not being released")
	require.Equal(t, []release.Obstacle{{Repo: "bob", Reason: "Unavailable", Guests: 1}}, all[1].Obstacles)

	out, err := s.run(release.Options{Force: true, AbandonGuests: true, DryRun: true})
	require.NoError(t, err)
	require.Contains(t, out, "computecontract/infra-web-front: would be abandoned")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	first := &interruptingWriter{after: "orphans --release AWARD", interrupt: interrupt}
	require.ErrorContains(t, s.runIn(ctx, first, release.Options{Force: true, AbandonGuests: true, Timeout: 2 * time.Minute}), "interrupted")
	require.Contains(t, first.String(), "abandoned; its award is the-award")
	require.Contains(t, first.String(), "about 12 days")
	out, err = s.run(release.Options{Force: true, SkipPublish: true, Timeout: 2 * time.Minute})
	require.NoError(t, err, out)
	require.NotContains(t, out, "is released", "the abandoned guest still runs")
	s.eventually("the removal of the terminator", func(context.Context) (bool, error) { return len(shard.Awaited("goes")) == 1, nil })
}

// interruptingWriter collects a release's output, and calls interrupt once it contains a text.
type interruptingWriter struct {
	testbinary.Buffer
	after     string
	interrupt func()
}

func (w *interruptingWriter) Write(p []byte) (int, error) {
	n, err := w.Buffer.Write(p)
	if strings.Contains(w.String(), w.after) {
		w.interrupt()
	}
	return n, err
}
