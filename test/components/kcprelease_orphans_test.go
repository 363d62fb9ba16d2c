package components

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/kcp/release"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// requirePublished checks the phase of a record in bob's account, and the phase of its only
// contract.
func (s *fixture) requirePublished(name, phase string) {
	s.Helper()
	record, err := s.login(s.bob).GetRecord(s.Context(), atproto.Key{Collection: lexicons.Infra, RKey: name})
	require.NoError(s, err)
	status := record.Value["status"].(map[string]any)
	require.Equal(s, phase, status["phase"], "status: %v", status)
	require.Equal(s, phase, status["contracts"].([]any)[0].(map[string]any)["phase"], "status: %v", status)
}

// inherit simulates the takeover of an account whose installation was lost. It first
// writes the records of an Infra with the given name, as the lost installation would have. It then
// creates a workspace with the same name, which takes over the account. The Infra's guest is now an
// orphan. The method returns the key of that guest's award.
func (s *fixture) inherit(name string) (award string) {
	s.Helper()
	const host, cid = "did:plc:aaaaaaaaaaaaaaaaaaaaaaaa", "bafyreidfayvfuwqa7qlnopdjiqrxzs6blmoeu4rujcjtnci5beludirz2a"
	ctx, account, award := s.Context(), s.login(s.bob), name+"-1-a"
	put := func(collection, rkey string, value map[string]any) {
		value["$type"], value["createdAt"] = collection, "2020-01-01T00:00:00Z"
		_, err := account.PutRecord(ctx, atproto.Key{Collection: collection, RKey: rkey}, value, atproto.Swap{})
		require.NoError(s, err)
	}
	put(lexicons.Infra, name, map[string]any{
		"contracts": []any{map[string]any{"name": "vm", "state": "requested"}},
		"status":    map[string]any{"phase": "deployed", "contracts": []any{map[string]any{"name": "vm", "phase": "deployed", "winner": host}}},
	})
	put(lexicons.MarketAward, award, map[string]any{
		"holder":  "lost",
		"rfp":     map[string]any{"uri": "at://" + s.bob.DID + "/" + lexicons.MarketRFP + "/" + award, "cid": cid},
		"bid":     map[string]any{"uri": "at://" + host + "/" + lexicons.MarketBid + "/b", "cid": cid},
		"subject": map[string]any{"record": "at://" + s.bob.DID + "/" + lexicons.Infra + "/" + name, "contract": "vm"},
	})
	s.kcp.Shard(0).Bind(name, true)
	s.credentials(name, "bob")
	s.repo(name, s.bobsRepo())
	require.NoError(s, recovery.Client{API: s.in(name).RESTClient()}.TakeOver(ctx, "bob"))
	s.eventually("the hold", func(ctx context.Context) (bool, error) {
		infra, err := s.in(name).Infras().Get(ctx, name, metav1.GetOptions{})
		return err == nil && meta.IsStatusConditionTrue(infra.Status.Conditions, v1alpha1.ConditionOnHold), err
	})
	return award
}

func (s *fixture) isRented(award string) bool {
	s.Helper()
	record, err := s.login(s.bob).GetRecord(s.Context(), recovery.AwardKey(award))
	require.NoError(s, err)
	return record.Value["release"] == nil
}

// deleteUntilBlocked deletes a workspace whose orphans block the deletion. It waits until the
// workspace's users can see that the deletion is blocked.
func (s *fixture) deleteUntilBlocked(ws string) {
	s.Helper()
	s.kcp.Shard(0).Delete(ws)
	s.eventually("the condition InUse", func(ctx context.Context) (bool, error) {
		repo, err := s.in(ws).AtprotoRepos().Get(ctx, "bob", metav1.GetOptions{})
		return err == nil && meta.IsStatusConditionTrue(repo.Status.Conditions, v1alpha1.ConditionInUse), err
	})
	require.Len(s, s.kcp.Shard(0).Awaited(ws), 2, "the workspace must keep its terminator")
}

func (s *fixture) awaitTerminated(ws string) {
	s.Helper()
	s.eventually("the end of workspace "+ws, func(context.Context) (bool, error) { return len(s.kcp.Shard(0).Awaited(ws)) == 1, nil })
}

// reportOrphans sets the Orphans condition of the workspace's AtprotoRepo, as the requester would.
func (s *fixture) reportOrphans(ws string) {
	s.Helper()
	_, err := s.in(ws).AtprotoRepos().Patch(s.Context(), "bob", types.JSONPatchType, []byte(`[{"op":"add","path":"/status/conditions/-","value":`+
		`{"type":"Orphans","status":"True","reason":"UnknownGuest","message":"1 guest(s)","lastTransitionTime":"2020-01-01T00:00:00Z"}}]`),
		metav1.PatchOptions{}, "status")
	require.NoError(s, err)
}

func TestOrphansRequireADecision(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	_, err := s.run(release.Options{Orphans: "delete"})
	require.ErrorContains(t, err, `--orphans "delete"`)

	// The operator releases the orphan.
	award := s.inherit("operator")
	s.deleteUntilBlocked("operator")
	_, err = s.run(release.Options{Workspace: "operator", Force: true})
	require.ErrorIs(t, err, release.ErrOrphans)
	require.ErrorContains(t, err, award)
	require.True(t, s.isRented(award), "--force must not end an orphan")
	out, err := s.run(release.Options{Workspace: "operator", Force: true, Orphans: release.OrphansRelease})
	require.NoError(t, err, out)
	require.Contains(t, out, "released the orphan "+award)
	require.False(t, s.isRented(award))
	s.awaitTerminated("operator")
	s.requirePublished("operator", "released")

	// A user of the workspace releases the orphan.
	award = s.inherit("tenant")
	s.deleteUntilBlocked("tenant")
	require.NoError(t, recovery.Client{API: s.in("tenant").RESTClient()}.Release(t.Context(), "bob", award))
	s.awaitTerminated("tenant")
	s.requirePublished("tenant", "released")

	// During a PDS outage, the AtprotoRepo's Orphans condition prevents the workspace from being
	// released. With the OrphansLeave option, the workspace is released and the orphan stays
	// rented.
	award = s.inherit("left")
	s.reportOrphans("left")
	s.pds.Stop()
	_, err = s.run(release.Options{Workspace: "left", Force: true})
	require.ErrorIs(t, err, release.ErrOrphans)
	out, err = s.run(release.Options{Workspace: "left", Force: true, Orphans: release.OrphansLeave})
	require.NoError(t, err, out)
	require.Contains(t, out, "these guests stay rented")
	require.Contains(t, out, "any abandoned guests still run")
	s.startPDS()
	require.True(t, s.isRented(award))
	s.requirePublished("left", "deployed")
}
