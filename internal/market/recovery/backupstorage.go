package recovery

import (
	"context"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Only the requester can reach the backup storage, so the server passes users' queries on to it. Both
// subresources belong to the ComputeContract named [AllContracts].
const (
	// SubresourceBackupStorage answers a user's [BackupQuery] with a [BackupAnswer].
	SubresourceBackupStorage = "backupstorage"
	// SubresourceBackupQueries carries out the requester's [QueryExchange].
	SubresourceBackupQueries = "backupqueries"
)

const (
	// BackupQueryTimeout is how long the server waits for an answer, or for a query.
	BackupQueryTimeout = 25 * time.Second
	// MaxAnsweredBackups limits the backups in an answer.
	MaxAnsweredBackups = 2000
)

// BackupQuery selects a repository. Without a contract, it asks for the names of the repositories.
type BackupQuery struct {
	Name     string `json:"name,omitempty"`
	Contract string `json:"contract,omitempty"`
	// Secret describes the location. The zero value selects the default location.
	Secret v1alpha1.SecretReference `json:"secret,omitzero"`
}

// BackupAnswer describes one repository, or names several.
type BackupAnswer struct {
	// Repositories contains the query for each repository. Of two entries for a contract, the later one applies.
	Repositories []BackupQuery `json:"repositories,omitempty"`
	// Backups lists the newest backup first. It is empty if the repository does not exist.
	Backups []v1alpha1.Backup `json:"backups,omitempty"`
	// Manifest is the Infra that was stored last. It is nil if no backup has one.
	Manifest *v1alpha1.Infra `json:"manifest,omitempty"`
	// KeyIndex is the position of the repository's password in [BackupKeyResponse].
	KeyIndex int `json:"keyIndex,omitempty"`
	// Error explains why the requester cannot read the storage. The server turns it into a 503.
	Error string `json:"error,omitempty"`
}

// PendingQuery is a query that waits for the requester.
type PendingQuery struct {
	BackupQuery
	ID        int64  `json:"id"`
	Workspace string `json:"workspace"`
}

// QueryExchange delivers the answer to a query. Without an answer, it waits for the next query.
type QueryExchange struct {
	ID     int64         `json:"id,omitempty"`
	Answer *BackupAnswer `json:"answer,omitempty"`
	// AllWorkspaces also waits for the queries of other workspaces. Only the default workspace allows it.
	AllWorkspaces bool `json:"allWorkspaces,omitempty"`
}

// QueryBackups reads the backup storage.
func (c Client) QueryBackups(ctx context.Context, q BackupQuery) (answer BackupAnswer, err error) {
	err = call(ctx, c.API.Post().Resource("computecontracts").Name(AllContracts).SubResource(SubresourceBackupStorage).MaxRetries(0), q, &answer)
	return answer, err
}

// ExchangeQuery returns nil if it has delivered an answer, or if no query has arrived.
func (c Client) ExchangeQuery(ctx context.Context, x QueryExchange) (next *PendingQuery, err error) {
	err = call(ctx, c.API.Post().Resource("computecontracts").Name(AllContracts).SubResource(SubresourceBackupQueries), x, &next)
	return next, err
}
