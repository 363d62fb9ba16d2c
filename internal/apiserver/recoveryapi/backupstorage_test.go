package recoveryapi

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
)

func TestOnlyItsClientResumesAQuery(t *testing.T) {
	s, _ := newServer(t)
	ctx := workspaces.With(t.Context(), "one")
	require.NoError(t, documents[none](s, readersDirectory).Create(ctx, "seen", none{}))
	first := make(chan any, 1)
	go func() {
		answer, _ := s.queryBackups(ctx, "-", backupRequest{token: "mine"})
		first <- answer
	}()
	next, err := s.exchangeQuery(ctx, "-", recovery.QueryExchange{})
	require.NoError(t, err)
	q := next.(*recovery.PendingQuery)
	reply := func(id int64, answer recovery.BackupAnswer) {
		_, err := s.exchangeQuery(ctx, "-", recovery.QueryExchange{ID: id, Token: q.Token, Answer: &answer})
		require.NoError(t, err)
	}
	heartbeat := recovery.BackupAnswer{Pending: q.ID}
	reply(q.ID, heartbeat)
	require.Equal(t, &recovery.BackupAnswer{Pending: q.ID}, <-first)

	reply(q.ID, heartbeat)
	reply(q.ID, recovery.BackupAnswer{KeyIndex: 1})
	brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	_, err = s.queryBackups(brief, "-", backupRequest{token: "other", resume: q.ID})
	require.True(t, apierrors.IsServiceUnavailable(err), err)
	answer, err := s.queryBackups(ctx, "-", backupRequest{token: "mine", resume: q.ID})
	require.NoError(t, err)
	require.Equal(t, &recovery.BackupAnswer{KeyIndex: 1}, answer)

	foreign, err := s.Secrets.Etcd.Grant(ctx, 60)
	require.NoError(t, err)
	reply(int64(foreign.ID), heartbeat)
	_, err = s.queryBackups(ctx, "-", backupRequest{token: "mine", resume: int64(foreign.ID)})
	require.True(t, apierrors.IsServiceUnavailable(err), "the lease of another task was renewed")
}
