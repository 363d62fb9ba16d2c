package dev_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The installation must become the account's executor, even without a requester controller. In this
// test, a record's status shows that other software already runs the record's guest. The
// installation must not request a second guest for that record.
func TestExecutorClaimAndForeignStatus(t *testing.T) {
	d := testdev.Start(t, testdev.Options{Controller: true})
	ctx, api := t.Context(), d.Client.SocialwebV1alpha1()
	key := func(name string) atproto.Key { return atproto.Key{Collection: lexicons.Infra, RKey: name} }
	put := func(name string, record map[string]any) {
		t.Helper()
		record["$type"], record["createdAt"] = lexicons.Infra, "2026-01-01T00:00:00Z"
		if record["index"] == nil {
			record["contracts"] = []any{map[string]any{"name": "front", "state": "requested"}}
		}
		_, err := d.Repo.PutRecord(ctx, key(name), record, atproto.Swap{Any: true})
		require.NoError(t, err)
	}
	executing := func(name, reason string) (infra *v1alpha1.Infra) {
		t.Helper()
		testwait.Until(t, name+" reports "+reason, func() (err error) {
			if infra, err = api.Infras().Get(ctx, name, metav1.GetOptions{}); err != nil {
				return err
			}
			if c := meta.FindStatusCondition(infra.Status.Conditions, v1alpha1.ConditionExecuting); c == nil || c.Reason != reason {
				return fmt.Errorf("status = %+v, want the Executing reason %s", infra.Status, reason)
			}
			return nil
		})
		return infra
	}
	holder := func() any {
		claim, err := d.Repo.GetRecord(ctx, recovery.ClaimKey)
		require.NoError(t, err)
		return claim.Value["holder"]
	}

	status := map[string]any{"phase": "deployed", "theirs": true, "contracts": []any{map[string]any{"name": "front", "phase": "deployed", "winner": "did:web:example.com"}}}
	put("foreign", map[string]any{"status": status})
	foreign := executing("foreign", v1alpha1.ConditionOnHold)
	require.Equal(t, "did:web:example.com", foreign.Status.Contracts[0].Winner)
	require.Empty(t, foreign.Status.Requests)
	_, err := api.Infras().Patch(ctx, "foreign", types.MergePatchType, []byte(`{"spec":{"description":"edited"}}`), metav1.PatchOptions{})
	require.NoError(t, err)

	put("ours", map[string]any{})
	executing("ours", "Allowed")
	repo, err := api.AtprotoRepos().Get(ctx, "default", metav1.GetOptions{})
	require.NoError(t, err)
	require.EqualValues(t, repo.UID, holder())

	put("self", map[string]any{"index": map[string]any{"updatedAt": "2026-01-01T00:00:00Z"}})
	executing("foreign", v1alpha1.ReasonOtherExecutor)
	put("later", map[string]any{})
	require.Empty(t, executing("later", v1alpha1.ReasonOtherExecutor).Status.Requests)
	require.NoError(t, recovery.Client{API: api.RESTClient()}.TakeOver(ctx, "default"))
	executing("later", "Allowed")
	record, err := d.Repo.GetRecord(ctx, key("foreign"))
	require.NoError(t, err)
	require.Equal(t, status, record.Value["status"])

	require.NoError(t, api.Infras().DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{}))
	require.NoError(t, api.AtprotoRepos().Delete(ctx, "default", metav1.DeleteOptions{}))
	testwait.Until(t, "deleting the AtprotoRepo gives up the claim", func() error {
		if holder() != "" {
			return errors.New("the claim is still held")
		}
		return nil
	})
}
