package requester

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// API is what the server of the contracts is asked and told. What isn't there is NotFound.
type API interface {
	// Contract reads one.
	Contract(ctx context.Context, k Key) (*v1alpha1.ComputeContract, error)
	// Contracts of a workspace as they are now, from no cache.
	Contracts(ctx context.Context, workspace string) ([]v1alpha1.ComputeContract, error)
	// UpdateStatus writes a status, provided that the contract has the resourceVersion that
	// is given: else it is a Conflict. It returns what is there then.
	UpdateStatus(ctx context.Context, c *v1alpha1.ComputeContract) (*v1alpha1.ComputeContract, error)
	// Account to ask by; nil: there is none, for the reason.
	Account(ctx context.Context, c *v1alpha1.ComputeContract) (a *Account, reason string, err error)
	// AccountOf an AtprotoRepo; nil: it can't be written.
	AccountOf(workspace, repo string) *Account
	// Authority is the public key that signs for the contract.
	Authority(ctx context.Context, c *v1alpha1.ComputeContract) (string, error)
	// Own records of an account.
	Own(workspace, repo string) (market.Own, error)
	// Evidence returns what an AtprotoRepo's repository says about earlier requests.
	Evidence(ctx context.Context, workspace, repo string, query recovery.Query) (*recovery.Evidence, error)
	// SetOrphansCondition sets the Orphans condition of an AtprotoRepo, or removes it if
	// condition is nil. It writes only on a change.
	SetOrphansCondition(ctx context.Context, workspace, repo string, condition *metav1.Condition) error
}

// Others are the records of everybody else. An error says nothing of a record.
type Others interface {
	// Read a record; nil: it is proven that there is none.
	Read(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error)
	// ReadFresh reads it where its account lives now.
	ReadFresh(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error)
	// ReadEach reads it in each of these accounts. Who hasn't answered isn't in the map.
	ReadEach(ctx context.Context, dids []string, key atproto.Key) map[string]*atproto.Record
}

// Guests reach guests by ssh.
type Guests interface {
	// Check logs in to a guest and verifies that its agent answers. It sends no configuration.
	Check(ctx context.Context, c *v1alpha1.ComputeContract) error
	// Ask a guest to take what it is for, if it hasn't, and how far it is.
	Ask(ctx context.Context, k Key, c *v1alpha1.ComputeContract) (*guest.Status, error)
}

// Environment holds the dependencies and the state that the reconcilers share.
// Recorder and the fields after it are optional.
type Environment struct {
	API    API
	Others Others
	Guests Guests
	Rules  *Rules
	Clock  clock.PassiveClock
	// Follow the records of that key in the accounts of bidders, Anybody's perhaps, and no
	// others.
	Follow func(k Key, rkey string, dids []string)
	// Wake looks at a key again.
	Wake func(Key)
	// Announced are the accounts that are said to have a bid of that key, where anybody's is
	// considered.
	Announced func(rkey string) []string
	// Recorder of Events; nil: nobody takes them.
	Recorder events.EventRecorder
	// Secrets is used to check that a contract's Secret exists before its guest is requested.
	Secrets Secrets
	// Reachable returns the result of probing a contract's guest, or nil if there is none yet.
	Reachable func(Key, *v1alpha1.ComputeContract) *bool
	// AddressRefused reports whether an account is unreadable because it is at a private address.
	AddressRefused func(did string) bool

	signs   signs
	records market.Memory
}

// own records of an account.
func (r *Environment) own(workspace, repo string) (market.Own, error) {
	own, err := r.API.Own(workspace, repo)
	if err != nil {
		return nil, err
	}
	return r.records.Of(own, workspace+"/"+repo, r.Clock), nil
}

// Reconciler routes each key to the reconciler for its job. The reconcilers share one queue.
type Reconciler struct {
	*Environment

	contractReconciler *contractReconciler
	accountReconciler  *accountReconciler
}

// NewReconciler returns a Reconciler that uses env.
func NewReconciler(env *Environment) *Reconciler {
	return &Reconciler{
		Environment:        env,
		contractReconciler: &contractReconciler{Environment: env},
		accountReconciler:  &accountReconciler{Environment: env},
	}
}

// Reconcile reconciles a key and returns the time of its next reconcile. Zero means no requeue.
func (r *Reconciler) Reconcile(ctx context.Context, k Key) (time.Time, error) {
	if k.Repo != "" {
		return r.accountReconciler.tidy(ctx, k)
	}
	return r.contractReconciler.Reconcile(ctx, k)
}
