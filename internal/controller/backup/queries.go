package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
)

const (
	// queryPause is the pause after a request that has brought no query.
	queryPause = 2 * time.Second
	// queryTimeout leaves time to report a slow storage before the server gives up.
	queryTimeout = recovery.BackupQueryTimeout - 5*time.Second
)

// answerQueries reads the storage for `kubectl infra backups` until ctx is canceled. Each workspace's
// queries run one at a time, so that its slow storage delays no other workspace.
func (c *Controller) answerQueries(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	turns := map[string]*sync.Mutex{}
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		for {
			q := c.exchange(ctx, workspaces.Default, recovery.QueryExchange{AllWorkspaces: c.allWorkspaces})
			if q == nil {
				return
			}
			turn := cmp.Or(turns[q.Workspace], &sync.Mutex{})
			turns[q.Workspace] = turn
			running.Go(func() {
				limited, cancel := context.WithTimeout(ctx, queryTimeout)
				defer cancel()
				turn.Lock()
				defer turn.Unlock()
				answer, err := Answer(limited, c.reconciler.Storage, q.Workspace, q.BackupRequest)
				if err != nil {
					answer = recovery.BackupAnswer{Error: fmt.Sprintf("%.1000s", err), WrongPassword: errors.Is(err, repository.ErrWrongPassword)}
				}
				c.exchange(ctx, q.Workspace, recovery.QueryExchange{ID: q.ID, Answer: &answer})
			})
		}
	}, queryPause)
}

// exchange only logs a failure, because the server tells the user that no answer has arrived.
func (c *Controller) exchange(ctx context.Context, workspace string, x recovery.QueryExchange) (next *recovery.PendingQuery) {
	ctx, cancel := context.WithTimeout(ctx, 2*recovery.BackupQueryTimeout)
	defer cancel()
	client, err := c.api.contracts.Socialweb(workspace)
	if err == nil {
		next, err = recovery.Client{API: client.RESTClient()}.ExchangeQuery(ctx, x)
	}
	if err != nil {
		klog.FromContext(ctx).V(3).Info("Failed to receive or answer a query about backups", "err", err)
	}
	return next
}
