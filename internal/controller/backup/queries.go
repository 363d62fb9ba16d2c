package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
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
				answer, err := answerQuery(limited, c.reconciler.Storage, q)
				if err != nil {
					answer = recovery.BackupAnswer{Error: fmt.Sprintf("%.1000s", err)}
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

func answerQuery(ctx context.Context, places Storage, q *recovery.PendingQuery) (answer recovery.BackupAnswer, err error) {
	var secret *v1alpha1.SecretReference
	if q.Secret.Name != "" {
		secret = &q.Secret
	}
	location, passwords, err := places.Locate(ctx, q.Workspace, secret)
	switch {
	case secret == nil && q.Contract == "" && errors.Is(err, storage.ErrInvalidLocation):
		return answer, nil // The installation has no default location.
	case err != nil:
		return answer, err
	case q.Contract != "":
		return describeRepository(ctx, storage.Sub(location, v1alpha1.BackupRepository(q.Name, q.Contract)), passwords)
	}
	files, err := location.List(ctx, cmp.Or(q.Name, "."))
	for _, f := range files {
		if dir, ok := strings.CutSuffix(path.Join(q.Name, f.Name), "/config"); ok && v1alpha1.CheckBackupRepository(dir) == nil {
			answer.Repositories = append(answer.Repositories, recovery.BackupQuery{Name: path.Dir(dir), Contract: path.Base(dir), Secret: q.Secret})
		}
	}
	return answer, err
}

func describeRepository(ctx context.Context, backend storage.Backend, passwords []string) (answer recovery.BackupAnswer, err error) {
	var repo *repository.Repository
	err = repository.ErrWrongPassword
	for i := 0; i < len(passwords) && errors.Is(err, repository.ErrWrongPassword); i++ {
		answer.KeyIndex = i
		repo, err = repository.Open(ctx, backend, passwords[i:i+1], repository.Options{})
	}
	switch {
	case errors.Is(err, repository.ErrNotFound):
		return answer, nil
	case errors.Is(err, repository.ErrWrongPassword):
		return answer, fmt.Errorf("%w; import the recovery key of the installation that wrote these backups, or name their Secret with --secret", err)
	case err != nil:
		return answer, err
	}
	snapshots, err := repo.Snapshots(ctx)
	if err != nil {
		return answer, err
	}
	snapshots = slices.DeleteFunc(snapshots, func(s repository.Snapshot) bool { return !s.CopyOf.IsZero() })
	for part := range slices.Chunk(snapshots[:min(len(snapshots), recovery.MaxAnsweredBackups)], v1alpha1.MaxListedBackups) {
		answer.Backups = append(answer.Backups, listed(part)...)
	}
	manifest, err := repo.Manifest(ctx, snapshots)
	if err == nil && manifest != "" && len(manifest) <= maxManifestBytes {
		err = json.Unmarshal([]byte(manifest), &answer.Manifest)
	}
	return answer, err
}
