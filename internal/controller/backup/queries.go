package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
)

const (
	// queryPause is the pause after a request that has brought no query.
	queryPause = 2 * time.Second
	// queryTimeout ends a query whose client has left. It leaves time to report the cause.
	queryTimeout = recovery.BackupQueryTimeout - 5*time.Second
	// heartbeatInterval is how often a running query tells its client to keep waiting.
	heartbeatInterval = 5 * time.Second
	// maxQueries limits the running queries of a workspace, because each can hold a repository's index.
	maxQueries = 4
)

var errSlowQuery = errors.New("the query takes longer than its client waits; try again")

// answerQueries reads the storage for `kubectl infra backups` until ctx is canceled. Each workspace has its
// own limit, so that its slow storage delays no other workspace.
func (c *Controller) answerQueries(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	limits := map[string]*semaphore.Weighted{}
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		for {
			q, _ := c.exchange(ctx, workspaces.Default, recovery.QueryExchange{AllWorkspaces: c.allWorkspaces})
			if q == nil {
				return
			}
			limit := cmp.Or(limits[q.Workspace], semaphore.NewWeighted(maxQueries))
			limits[q.Workspace] = limit
			read := func(ctx context.Context) (recovery.BackupAnswer, error) {
				if err := limit.Acquire(ctx, 1); err != nil {
					return recovery.BackupAnswer{}, err
				}
				defer limit.Release(1)
				return c.reconciler.answerQuery(ctx, q)
			}
			reply := func(ctx context.Context, answer recovery.BackupAnswer) error {
				_, err := c.exchange(ctx, q.Workspace, recovery.QueryExchange{ID: q.ID, Token: q.Token, Answer: &answer})
				return err
			}
			running.Go(func() { runQuery(ctx, q, read, reply) })
		}
	}, queryPause)
}

// answerQuery is like Answer, but also tests the controller's permission for a guest's Secret, and passes damage on.
func (r *Reconciler) answerQuery(ctx context.Context, q *recovery.PendingQuery) (recovery.BackupAnswer, error) {
	answer, err := Answer(ctx, r.Storage, q.Workspace, q.BackupRequest)
	if q.Verify && q.From == "" && isFinding(err) {
		r.shareFinding(q, err)
	}
	if answer.Report != nil && q.Inspect.GuestSecret.Name != "" && r.Secrets != nil {
		_, refusal := r.Secrets.Secret(ctx, q.Workspace, q.Inspect.GuestSecret)
		answer.Report.SecretForbidden = apierrors.IsForbidden(refusal)
	}
	return answer, err
}

type replyFunc func(context.Context, recovery.BackupAnswer) error

// runQuery has no deadline while the client waits. The storage limits each of its requests.
func runQuery(ctx context.Context, q *recovery.PendingQuery, read func(context.Context) (recovery.BackupAnswer, error), reply replyFunc) {
	work, cancel := context.WithCancelCause(ctx)
	deadline := time.AfterFunc(queryTimeout, func() { cancel(errSlowQuery) })
	defer deadline.Stop()
	var heartbeats sync.WaitGroup
	heartbeats.Go(func() {
		_ = wait.PollUntilContextCancel(work, heartbeatInterval, false, func(context.Context) (bool, error) {
			// The server refuses a heartbeat once the client has left.
			if reply(ctx, recovery.BackupAnswer{Pending: q.ID}) == nil {
				deadline.Reset(queryTimeout)
			}
			return false, nil
		})
	})
	answer, err := read(work)
	if errors.Is(err, context.Canceled) {
		err = cmp.Or(context.Cause(work), err)
	}
	cancel(nil)
	heartbeats.Wait()
	if err != nil {
		answer = recovery.BackupAnswer{Error: fmt.Sprintf("%.1000s", err), WrongPassword: errors.Is(err, repository.ErrWrongPassword)}
	}
	_ = reply(ctx, answer) // The server tells the user that no answer has arrived.
}

func (c *Controller) exchange(ctx context.Context, workspace string, x recovery.QueryExchange) (next *recovery.PendingQuery, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 2*recovery.BackupQueryTimeout)
	defer cancel()
	client, err := c.api.contracts.Socialweb(workspace)
	if err == nil {
		next, err = recovery.Client{API: client.RESTClient()}.ExchangeQuery(ctx, x)
	}
	if err != nil {
		klog.FromContext(ctx).V(3).Info("Failed to receive or answer a query about backups", "err", err)
	}
	return next, err
}
