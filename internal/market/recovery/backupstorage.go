package recovery

import (
	"context"
	"crypto/rand"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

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
	// BackupQueryTimeout is how long the server waits for an answer or a heartbeat, or for a query.
	BackupQueryTimeout = 25 * time.Second
	// MaxAnsweredBackups limits the backups in an answer.
	MaxAnsweredBackups = 2000
	// VerifiedBytes limits how much of the files' contents a query reads. The restore verifies the rest.
	VerifiedBytes = 128 << 20
)

// These URL parameters of SubresourceBackupStorage let a query outlast one request.
const (
	// ParameterToken is a required random value. Only the client that knows it can resume the query.
	ParameterToken = "token"
	// ParameterResume is the value of BackupAnswer.Pending.
	ParameterResume = "resume"
)

// BackupQuery selects a repository. Without a contract, it asks for the names of the repositories.
type BackupQuery struct {
	Name     string `json:"name,omitempty"`
	Contract string `json:"contract,omitempty"`
	// Secret describes the location. The zero value selects the default location.
	Secret v1alpha1.SecretReference `json:"secret,omitzero"`
}

// BackupRequest is a BackupQuery with the options of a recovery.
type BackupRequest struct {
	BackupQuery
	// Passwords are tried after those of the location, so that a recovery key can be tested before its import.
	Passwords []string `json:"passwords,omitempty"`
	// From is the ID of the backup for a new guest, or a prefix of it. By default, that is the newest one.
	From string `json:"from,omitempty"`
	// Verify makes the query fail if the backup for a new guest is damaged.
	Verify bool `json:"verify,omitempty"`
	// ReadSecret asks for BackupAnswer.SealedSecret instead of the list and the manifest.
	ReadSecret bool `json:"readSecret,omitempty"`
	// Inspect asks for BackupAnswer.Report.
	Inspect *Inspection `json:"inspect,omitempty"`
}

// Inspection describes the recovery for which a query reads a backup.
type Inspection struct {
	// Data is that of the contract that receives the backup. By default, it comes from the backup's manifest.
	Data *v1alpha1.ContractData `json:"data,omitempty"`
	// Latest is the ID of a backup that the storage must contain.
	Latest string `json:"latest,omitempty"`
	// OnlyPasswords makes the query ignore the passwords of the location.
	OnlyPasswords bool `json:"onlyPasswords,omitempty"`
	// Write makes the query fail if the storage refuses a write. Without it, no query changes the storage.
	Write bool `json:"write,omitempty"`
	// GuestSecret is a Secret that the controller must be allowed to read. It does not have to exist.
	GuestSecret v1alpha1.SecretReference `json:"guestSecret,omitzero"`
}

// BackupReport is the result of an Inspection.
type BackupReport struct {
	// Backup is the backup that the query has read. With Verify, it is the one that a new guest receives.
	Backup v1alpha1.Backup `json:"backup"`
	// Skipped is a newer backup that the guest does not receive, because it is inconsistent.
	Skipped *v1alpha1.Backup `json:"skipped,omitempty"`
	// Architecture is that of the backup's guest, or "".
	Architecture string `json:"architecture,omitempty"`
	// MissingPaths lists the declared paths that the backup lacks.
	MissingPaths []string `json:"missingPaths,omitempty"`
	// OutsideLinks lists symbolic links to data that the backup lacks, as "LINK -> TARGET".
	OutsideLinks []string `json:"outsideLinks,omitempty"`
	// SecretForbidden is true if the controller may not read Inspection.GuestSecret.
	SecretForbidden bool `json:"secretForbidden,omitempty"`
}

// CauseWrongPassword is the cause in the error of a query if no password opens the repository.
const CauseWrongPassword metav1.CauseType = "WrongPassword"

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
	// Award is the at-uri of the award of the newest backup's guest. It is empty if an early release wrote the backup.
	Award string `json:"award,omitempty"`
	// SealedSecret is nil if the newest backup has no Secret. See [StoredSecret].
	SealedSecret []byte `json:"sealedSecret,omitempty"`
	// Report is set if the request has an Inspection.
	Report *BackupReport `json:"report,omitempty"`
	// Pending is the query's ID if this is only a heartbeat, after which the client must ask again.
	Pending int64 `json:"pending,omitempty"`
	// WrongPassword is true if Error means that no password opens the repository.
	WrongPassword bool `json:"wrongPassword,omitempty"`
	// Error explains why the requester cannot read the storage. The server turns it into a 503.
	Error string `json:"error,omitempty"`
}

// PendingQuery is a query that waits for the requester.
type PendingQuery struct {
	BackupRequest
	ID        int64  `json:"id"`
	Workspace string `json:"workspace"`
	// Token is the value of ParameterToken, which the requester repeats in each QueryExchange.
	Token string `json:"token,omitempty"`
}

// QueryExchange delivers the answer to a query. Without an answer, it waits for the next query.
type QueryExchange struct {
	ID     int64         `json:"id,omitempty"`
	Token  string        `json:"token,omitempty"`
	Answer *BackupAnswer `json:"answer,omitempty"`
	// AllWorkspaces also waits for the queries of other workspaces. Only the default workspace allows it.
	AllWorkspaces bool `json:"allWorkspaces,omitempty"`
}

// QueryBackups reads the backup storage.
func (c Client) QueryBackups(ctx context.Context, q BackupQuery) (BackupAnswer, error) {
	return c.RequestBackups(ctx, BackupRequest{BackupQuery: q})
}

// RequestBackups is QueryBackups with options. It waits for as long as the requester sends heartbeats.
func (c Client) RequestBackups(ctx context.Context, q BackupRequest) (BackupAnswer, error) {
	ctx = klog.NewContext(ctx, klog.Logger{}) // At high verbosity, client-go would log the passwords.
	token, pending := rand.Text(), int64(0)
	for {
		var answer BackupAnswer
		request := c.API.Post().Resource("computecontracts").Name(AllContracts).SubResource(SubresourceBackupStorage).MaxRetries(0).
			Param(ParameterToken, token).Param(ParameterResume, strconv.FormatInt(pending, 10))
		if err := call(ctx, request, q, &answer); err != nil || answer.Pending == 0 {
			return answer, err
		}
		pending = answer.Pending
	}
}

// ExchangeQuery returns nil if it has delivered an answer, or if no query has arrived.
func (c Client) ExchangeQuery(ctx context.Context, x QueryExchange) (next *PendingQuery, err error) {
	ctx = klog.NewContext(ctx, klog.Logger{}) // A query can contain passwords.
	err = call(ctx, c.API.Post().Resource("computecontracts").Name(AllContracts).SubResource(SubresourceBackupQueries), x, &next)
	return next, err
}
