package recoveryapi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A query and its answer pass through the store, because the user and the requester can be connected to
// different replicas. Both have a lease, whose ID identifies the query, so a crash leaves nothing behind.
// The lease is renewed whenever the user receives a heartbeat of the requester, so it ends soon after either has left.
const (
	queriesDirectory, answersDirectory = "backupqueries", "backupanswers"
	// runningDirectory has a marker for each query, which remains after the requester has taken the query.
	runningDirectory = "backupleases"
	// readersDirectory has a marker once any requester has waited for a query. Until then, queries fail at once.
	readersDirectory = "backupreaders"
)

var errNoReader = errors.New("no requester has answered: check that infra-controller is up to date, runs with requester in --controllers " +
	"(standalone: the section request), and may create computecontracts/" + recovery.SubresourceBackupQueries)

func queryName(ctx context.Context, id int64) string {
	return fmt.Sprintf("%s/%016x", workspaceOf(ctx), id)
}

// answerName starts with the name of the query.
func answerName(ctx context.Context, id int64, token string) string {
	return fmt.Sprintf("%s/%x", queryName(ctx, id), sha256.Sum256([]byte(token)))
}

// backupRequest is a query with its URL parameters.
type backupRequest struct {
	recovery.BackupRequest
	token  string
	resume int64
}

func (q *backupRequest) readQuery(values url.Values) {
	q.token = fmt.Sprintf("%.64s", values.Get(recovery.ParameterToken))
	q.resume, _ = strconv.ParseInt(values.Get(recovery.ParameterResume), 10, 64) // Without a valid ID, the query starts again.
}

// requesterToken binds a token to the location, which each request authorizes, because a URL can reach an audit log.
func (q *backupRequest) requesterToken() string {
	return strings.Join([]string{q.Secret.Namespace, q.Secret.Name, q.token}, "/")
}

// maxQueryPasswords limits the work of a query, because each password takes about 0.1 s to try.
const maxQueryPasswords = 32

func validateQuery(q backupRequest) error {
	if q.token == "" {
		return apierrors.NewBadRequest("the URL parameter " + recovery.ParameterToken + " is empty: specify a random value")
	}
	if len(q.Passwords) > maxQueryPasswords {
		return apierrors.NewBadRequest(fmt.Sprintf("passwords has %d entries: use at most %d", len(q.Passwords), maxQueryPasswords))
	}
	for field, value := range map[string]string{"name": q.Name, "contract": q.Contract, "secret.name": q.Secret.Name, "secret.namespace": q.Secret.Namespace} {
		if value != "" && len(validation.IsDNS1123Subdomain(value)) > 0 {
			return apierrors.NewBadRequest(fmt.Sprintf("%s %.100q is not a valid name: use lower case letters, digits, '-' and '.'", field, value))
		}
	}
	if q.Name == "" && q.Contract != "" {
		return apierrors.NewBadRequest(fmt.Sprintf("name is empty: specify the Infra of contract %q", q.Contract))
	}
	return nil
}

// queryBackups answers a user's query about the backup storage.
func (s *Server) queryBackups(ctx context.Context, _ string, q backupRequest) (any, error) {
	if err := validateQuery(q); err != nil {
		return nil, err
	}
	if err := s.mayRestore(ctx, q.Secret, ptr.Deref(q.Inspect, recovery.Inspection{}).GuestSecret); err != nil {
		return nil, err
	}
	answer, err := s.askRequester(ctx, q)
	if err != nil {
		answer = &recovery.BackupAnswer{Error: err.Error()}
	}
	if answer.Pending != 0 {
		return &recovery.BackupAnswer{Pending: answer.Pending}, nil
	}
	if answer.Error != "" {
		if q.Inspect == nil { // An inspection has other failures too.
			answer.Error = "cannot read the backup storage: " + answer.Error
		}
		failure := apierrors.NewServiceUnavailable(answer.Error)
		if answer.WrongPassword {
			failure.ErrStatus.Details = &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: recovery.CauseWrongPassword}}}
		}
		return nil, failure
	}
	if q.Contract != "" || q.Secret.Name != "" {
		return answer, nil
	}
	// Only its tombstone knows the Secret of a deleted Infra.
	tombstones, err := s.listTombstones(ctx, workspaceOf(ctx)+"/")
	for _, t := range tombstones {
		for _, entry := range t.Value.Manifest.Spec.Backups {
			if name := t.Value.Manifest.Name; q.Name == "" || q.Name == name {
				answer.Repositories = append(answer.Repositories, recovery.BackupQuery{
					Name: name, Contract: entry.Contract, Secret: ptr.Deref(entry.SecretRef, v1alpha1.SecretReference{}),
				})
			}
		}
	}
	return answer, err
}

// askRequester returns the answer to a query, or its next heartbeat.
func (s *Server) askRequester(ctx context.Context, q backupRequest) (_ *recovery.BackupAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, recovery.BackupQueryTimeout)
	defer cancel()
	id := q.resume
	if id == 0 {
		if id, err = s.submitQuery(ctx, q); err != nil {
			return nil, err
		}
	}
	answer, err := documents[recovery.BackupAnswer](s, answersDirectory).Take(ctx, answerName(ctx, id, q.requesterToken()))
	if err != nil && ctx.Err() != nil {
		return nil, errNoReader
	}
	if err == nil && answer.Pending != 0 {
		err = s.renewQuery(ctx, id)
	}
	return answer, err
}

// renewQuery renews only the lease of a query, because a tenant's requester can send a heartbeat with any ID.
func (s *Server) renewQuery(ctx context.Context, id int64) error {
	if markers, _, err := documents[none](s, runningDirectory).List(ctx, queryName(ctx, id)); len(markers) == 0 {
		return cmp.Or(err, errNoReader)
	}
	_, err := s.Secrets.Etcd.KeepAliveOnce(ctx, clientv3.LeaseID(id))
	return err
}

// submitQuery stores a query for the requester, and returns its ID.
func (s *Server) submitQuery(ctx context.Context, q backupRequest) (int64, error) {
	if readers, _, err := documents[none](s, readersDirectory).List(ctx, ""); len(readers) == 0 {
		return 0, cmp.Or(err, errNoReader)
	}
	lease, err := s.Secrets.Etcd.Grant(ctx, int64(recovery.BackupQueryTimeout.Seconds()))
	if err != nil {
		return 0, err
	}
	pending := recovery.PendingQuery{BackupRequest: q.BackupRequest, ID: int64(lease.ID), Workspace: workspaceOf(ctx), Token: q.requesterToken()}
	name := queryName(ctx, pending.ID)
	if err := documents[none](s, runningDirectory).Create(ctx, name, none{}, clientv3.WithLease(lease.ID)); err != nil {
		return 0, err
	}
	return pending.ID, documents[recovery.PendingQuery](s, queriesDirectory).Create(ctx, name, pending, clientv3.WithLease(lease.ID))
}

// exchangeQuery stores the requester's answer, or gives the requester the next query.
func (s *Server) exchangeQuery(ctx context.Context, _ string, x recovery.QueryExchange) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, recovery.BackupQueryTimeout)
	defer cancel()
	prefix := workspaceOf(ctx) + "/"
	switch {
	case x.Answer != nil && x.ID == 0:
		return nil, apierrors.NewBadRequest("id is 0: use the ID of the query")
	case x.Answer != nil:
		name := answerName(ctx, x.ID, x.Token)
		if x.Answer.Pending != 0 { // An unread heartbeat must not take the answer's name.
			name += "/heartbeat"
		}
		return nil, documents[*recovery.BackupAnswer](s, answersDirectory).Create(ctx, name, x.Answer, clientv3.WithLease(clientv3.LeaseID(x.ID)))
	case x.AllWorkspaces && workspaceOf(ctx) == workspaces.Default:
		prefix = ""
	}
	if err := documents[none](s, readersDirectory).Create(ctx, "seen", none{}); err != nil {
		return nil, err
	}
	defer context.AfterFunc(wait.ContextForChannel(s.Stopping), cancel)()
	next, err := documents[recovery.PendingQuery](s, queriesDirectory).Take(ctx, prefix)
	if ctx.Err() != nil {
		err = nil // No query has arrived.
	}
	return next, err
}
