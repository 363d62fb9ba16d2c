package recoveryapi

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/storage/etcdstore"
	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestMain(m *testing.M) {
	defer testetcd.Stop()
	m.Run()
}

func newServer(t *testing.T) (*Server, *clocktesting.FakeClock) {
	clock := clocktesting.NewFakeClock(time.Now())
	return &Server{Clock: clock, Secrets: &etcdstore.Secrets{Keys: etcdstore.Keys{Etcd: testetcd.Client(t), Prefix: "/" + t.Name()}}}, clock
}

// bury stores the tombstone of a deleted Infra, and returns the request that undeletes its guest.
func (s *Server) bury(t *testing.T, ctx context.Context, name, userData string) recovery.AdoptRequest {
	infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: name, UID: "uid", DeletionTimestamp: new(metav1.Now())}}
	infra.Spec.Contracts = []v1alpha1.Contract{{Name: "vm", State: v1alpha1.ContractRequested, UserData: userData}}
	infra.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "vm", SecretRef: v1alpha1.SecretReference{Name: "token"}}}
	infra.Spec.Backups = []v1alpha1.ContractBackup{{Contract: "vm", SecretRef: &v1alpha1.SecretReference{Name: "bucket"}}}
	infra.Status.Guests = []v1alpha1.ContractGuest{{Contract: "vm", Award: name + "-1-a", KeepSeconds: new(int32(3600))}}
	require.NoError(t, s.KeepTombstone(ctx, infra, infra))
	return recovery.AdoptRequest{Kind: "Infra", Name: name, Contract: "vm", Award: name + "-1-a"}
}

func TestEachPermissionIsRequired(t *testing.T) {
	s, _ := newServer(t)
	ctx := workspaces.With(t.Context(), workspaces.Default)
	request := s.bury(t, ctx, "db", "")
	for _, denied := range []string{"", "infras/", "computecontracts/ssh", "secrets/bucket", "secrets/token"} {
		s.Authorizer = authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
			if a.GetResource()+"/"+a.GetSubresource()+a.GetName() == denied {
				return authorizer.DecisionNoOpinion, "", nil
			}
			return authorizer.DecisionAllow, "", nil
		})
		_, err := s.undelete(ctx, "default", request)
		require.Equal(t, denied != "", apierrors.IsForbidden(err), "%s: %v", denied, err)
		_, err = s.queryBackups(ctx, "-", backupRequest{token: "t", BackupRequest: recovery.BackupRequest{BackupQuery: recovery.BackupQuery{Secret: v1alpha1.SecretReference{Name: "bucket"}}}})
		require.Equal(t, denied != "" && denied != "secrets/token", apierrors.IsForbidden(err), "%s: %v", denied, err)
	}
}

func TestTombstoneAppliesOnlyToItsContract(t *testing.T) {
	s, _ := newServer(t)
	ctx := workspaces.With(t.Context(), "one")
	request := s.bury(t, ctx, "db", "")
	_, err := s.findTombstone(ctx, request)
	require.NoError(t, err)
	_, err = s.findTombstone(workspaces.With(ctx, "on"), request)
	require.ErrorContains(t, err, "no tombstone")
	for _, field := range []*string{&request.Kind, &request.Name, &request.Contract, &request.Award} {
		was := *field
		*field = "other-1-a"
		_, err = s.findTombstone(ctx, request)
		require.ErrorContains(t, err, "no tombstone")
		*field = was
	}
}

func TestTombstonesAreLimitedAndExpire(t *testing.T) {
	s, clock := newServer(t)
	ctx := workspaces.With(t.Context(), "tenant")
	remain := func(want string) error {
		all, err := s.listTombstones(ctx, "")
		var names []string
		for _, d := range all {
			names = append(names, d.Value.Manifest.Name)
		}
		if strings.Join(names, " ") != want {
			return fmt.Errorf("got %q", names)
		}
		return err
	}
	for _, name := range []string{"d", "c", "b", "a"} {
		clock.Step(2 * time.Hour)
		s.bury(t, ctx, name, strings.Repeat("x", maxTombstoneBytes/4))
	}
	require.NoError(t, remain("c b a"))
	clock.Step(tombstoneGrace)
	go s.ExpireTombstones(ctx)
	testwait.Until(t, "only the newest tombstone remains", func() error { return remain("a") })
}

// A tenant's requester must neither receive nor answer the query of another workspace.
func TestQueriesStayInTheirWorkspace(t *testing.T) {
	s, _ := newServer(t)
	one, two := workspaces.With(t.Context(), "one"), workspaces.With(t.Context(), "two")
	_, err := s.queryBackups(one, "-", backupRequest{token: "t", BackupRequest: recovery.BackupRequest{BackupQuery: recovery.BackupQuery{Name: "../two"}}})
	require.True(t, apierrors.IsBadRequest(err), err)
	_, err = s.queryBackups(one, "-", backupRequest{})
	require.True(t, apierrors.IsBadRequest(err), err)
	_, err = s.queryBackups(one, "-", backupRequest{token: "t"})
	require.True(t, apierrors.IsServiceUnavailable(err), err)

	require.NoError(t, documents[none](s, readersDirectory).Create(one, "seen", none{}))
	answers := make(chan any, 1)
	go func() {
		answer, _ := s.queryBackups(one, "-", backupRequest{token: "t"})
		answers <- answer
	}()
	exchange := func(ctx context.Context, x recovery.QueryExchange) any {
		next, err := s.exchangeQuery(ctx, "-", x)
		require.NoError(t, err)
		return next
	}
	brief, cancel := context.WithTimeout(two, time.Second)
	defer cancel()
	next, _ := s.exchangeQuery(brief, "-", recovery.QueryExchange{AllWorkspaces: true})
	require.Nil(t, next)
	q := exchange(workspaces.With(t.Context(), workspaces.Default), recovery.QueryExchange{AllWorkspaces: true}).(*recovery.PendingQuery)
	require.Equal(t, "one", q.Workspace)
	exchange(two, recovery.QueryExchange{ID: q.ID, Token: q.Token, Answer: &recovery.BackupAnswer{KeyIndex: 2}})
	exchange(one, recovery.QueryExchange{ID: q.ID, Token: q.Token, Answer: &recovery.BackupAnswer{KeyIndex: 1}})
	require.Equal(t, &recovery.BackupAnswer{KeyIndex: 1}, <-answers)
}

// The key and the value come from test/released/data/7fcff242. A server on that data would delete the
// tombstone, because it has expired.
func TestReleasedTombstoneOpens(t *testing.T) {
	const (
		key   = "/endedguests/default/gone/74221688-ec23-4574-877e-36233a6d5a5f"
		award = "c34f333b-f8a6-4625-acb9-40791ef75210-1-tqsylz"
		value = `{"manifest":{"kind":"Infra","apiVersion":"socialweb.computer/v1alpha1","metadata":{"name":"gone"},` +
			`"spec":{"contracts":[{"name":"guest","state":"Requested","vmName":"gone","onPowerOff":"Stop"}],"private":true},"status":{}},` +
			`"awards":{"guest":"` + award + `"},"deleted":true,` +
			`"createdAt":"2026-12-29T10:32:24.236324825Z","expiresAt":"2026-12-31T10:32:24.236324825Z"}`
	)
	s, _ := newServer(t)
	ctx := workspaces.With(t.Context(), workspaces.Default)
	_, err := s.Secrets.Etcd.Put(ctx, s.Secrets.Prefix+key, value)
	require.NoError(t, err)

	found, err := s.findTombstone(ctx, recovery.AdoptRequest{Kind: "Infra", Name: "gone", Contract: "guest", Award: award})
	require.NoError(t, err)
	encoded, err := json.Marshal(found)
	require.NoError(t, err)
	require.JSONEq(t, value, string(encoded))
}
