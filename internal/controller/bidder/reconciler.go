package bidder

import (
	"context"
	"slices"
	"time"

	"github.com/bluesky-social/indigo/atproto/syntax"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Key identifies an offer, a requester of that offer (if Requester is set), or one request (if RKey is
// also set).
type Key struct {
	Workspace, Offer string
	// Requester is the requester's DID, and RKey is the record key of its rfp.
	Requester, RKey string
}

// GetKind returns the kind of the object, for logging.
func (Key) GetKind() string { return "ComputeOffer" }

// GetNamespace returns the workspace, which takes the place of a namespace in logs.
func (k Key) GetNamespace() string { return k.Workspace }

// GetName implements klog.KMetadata.
func (k Key) GetName() string {
	if k.Requester == "" {
		return k.Offer
	}
	return k.Offer + ": " + k.Requester + "/" + k.RKey
}

func (k Key) offerKey() Key { return Key{Workspace: k.Workspace, Offer: k.Offer} }

// wellFormed reports whether the key's account and record key are valid. These values come from
// other parties' servers, and are written to records, annotations and logs.
func (k Key) wellFormed() bool {
	_, err := syntax.ParseDID(k.Requester)
	if err == nil && k.RKey != "" {
		_, err = syntax.ParseRecordKey(k.RKey)
	}
	return err == nil
}

func (k Key) rfpURI() string {
	return market.URI(k.Requester, atproto.Key{Collection: lexicons.MarketRFP, RKey: k.RKey})
}

// RemoteRecords reads the records of other accounts. An error never means that a record is absent.
type RemoteRecords interface {
	// Read returns a record, or nil if the PDS proves that it does not exist.
	Read(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error)
	// ReadFresh is like Read, but bypasses all caches, including the cache of resolved DIDs.
	ReadFresh(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error)
	// List returns the records of a collection by record key.
	List(ctx context.Context, did, collection string) (map[string]*atproto.Record, error)
}

// API is the client for offers and deployments. A missing object results in a NotFound error.
type API interface {
	// Offer returns the cached offer of a key, or nil.
	Offer(k Key) *v1alpha1.ComputeOffer
	// Offers returns the cached offers of a workspace.
	Offers(workspace string) []*v1alpha1.ComputeOffer
	// Guests returns the cached deployments of an offer. If the key names no offer, it returns the
	// deployments that belong to no offer.
	Guests(k Key) []*v1alpha1.ManagedDeployment
	// Deployment reads a deployment from the server, bypassing the cache.
	Deployment(ctx context.Context, workspace, name string) (*v1alpha1.ManagedDeployment, error)
	// Create creates a deployment.
	Create(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error
	// Link writes the labels and annotations of a deployment if the resourceVersion is current.
	Link(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error
	// SetPower writes the power request of a deployment if the resourceVersion is current.
	SetPower(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error
	// Delete deletes a deployment if its UID matches.
	Delete(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error
	// Account returns the DID of an AtprotoRepo. If the AtprotoRepo is not writable, it returns the
	// reason instead. If the AtprotoRepo's conditions suggest that the PDS is unreachable, it
	// returns both the DID and a reason.
	Account(ctx context.Context, workspace, repo string) (did, reason string, err error)
	// UpdateOffer writes an offer's status if the resourceVersion is current.
	UpdateOffer(ctx context.Context, workspace string, o *v1alpha1.ComputeOffer) error
	// RemoveOfferFinalizer removes an offer's finalizer if the resourceVersion is current.
	RemoveOfferFinalizer(ctx context.Context, workspace string, o *v1alpha1.ComputeOffer) error
	// Own returns a client for the market records of an AtprotoRepo.
	Own(workspace, repo string) (market.Own, error)
}

// Environment holds the dependencies and the state that the reconcilers share.
type Environment struct {
	API    API
	Remote RemoteRecords
	Clock  clock.PassiveClock
	// Enqueue schedules a reconcile of a key.
	Enqueue func(Key)
	// Follow sets the requesters whose events an offer receives. The list may include Anyone.
	Follow func(offer Key, dids []string)
	// NamedOnly is true if events arrive only from the requesters that an offer lists by DID.
	NamedOnly bool
	// JetstreamDown reports whether the events of all other accounts are interrupted. It may be nil.
	JetstreamDown func() bool
	// DirectoryDown reports whether an account is read with a DID document that cannot be renewed. It may be nil.
	DirectoryDown func(did string) bool
	// Warning has the same meaning as Config.Warning.
	Warning func(provider string) Warning
	// Vouches returns the accounts for which the given account has vouched. It is required if an
	// offer admits vouched accounts.
	Vouches func(did string) (subjects []string, known bool)
	// Unreachable has the same meaning as Config.Unreachable.
	Unreachable func() *Warning
	// AccountInterval is how often an offer checks its AtprotoRepo. Zero disables the periodic check.
	AccountInterval time.Duration
	// Poller repeatedly requeues a request while an award for it is expected soon. It may be nil.
	Poller *market.Poller[Key]
	// AwakeSince returns when the bidder started or its machine last woke up. It may be nil.
	AwakeSince func() time.Time
	// Parallel runs two reads concurrently and waits for both. If it is nil, they run in sequence.
	Parallel func(a, b func())

	records   market.RecordCache
	declined  declinedRequests
	deletions deletions
	problems  problems
	// tenantOutages contains the reasons for the condition TenantsReachable.
	tenantOutages problems
}

// own returns a caching client for the account's market records.
func (r *Environment) own(k Key, o *v1alpha1.ComputeOffer) (*market.CachedRecords, error) {
	own, err := r.API.Own(k.Workspace, o.Spec.RepoRef.Name)
	if err != nil {
		return nil, err
	}
	return r.records.Of(own, k.Workspace+"/"+o.Spec.RepoRef.Name, r.Clock), nil
}

// Reconciler passes each key to the reconciler for offers, for requests or for resyncs. The three
// reconcilers share one queue.
type Reconciler struct {
	*Environment

	offerReconciler   *offerReconciler
	requestReconciler *requestReconciler
	resyncReconciler  *resyncReconciler
}

// NewReconciler returns a Reconciler that uses env.
func NewReconciler(env *Environment) *Reconciler {
	return &Reconciler{
		Environment:       env,
		offerReconciler:   &offerReconciler{Environment: env},
		requestReconciler: &requestReconciler{Environment: env, started: env.Clock.Now()},
		resyncReconciler:  &resyncReconciler{Environment: env},
	}
}

// Reconcile reconciles a key and returns the time of its next reconcile. Zero means no requeue.
func (r *Reconciler) Reconcile(ctx context.Context, k Key) (time.Time, error) {
	o := r.API.Offer(k)
	switch {
	case k.Requester == "":
		return r.offerReconciler.Reconcile(ctx, k, o)
	case o == nil || o.Status.DID == "" || !k.wellFormed():
		r.report(k, "")
		r.reportTenant(k, "")
		r.forgetDeletion(k)
		return time.Time{}, nil // the offer is unpublished or deleted, or the key is invalid
	case k.RKey == "":
		return r.resyncReconciler.Reconcile(ctx, k, o), ctx.Err()
	}
	admitting := *o
	admitting.Spec.Requesters = r.requesters(o)
	return r.requestReconciler.Reconcile(ctx, k, &admitting)
}

// requesters returns a copy of spec.requesters in which the keyword "vouched" is replaced with the
// DIDs of the vouched accounts. The keyword remains if those accounts are not known yet.
func (r *Environment) requesters(o *v1alpha1.ComputeOffer) []string {
	dids := slices.Clone(o.Spec.Requesters)
	if i := slices.Index(dids, market.Vouched); i >= 0 {
		if vouched, known := r.Vouches(o.Status.DID); known {
			return slices.Replace(dids, i, i+1, vouched...)
		}
	}
	return dids
}

// unreachable returns why requesters could not reach a new guest, or nil.
func (r *Environment) unreachable() *Warning {
	if r.Unreachable == nil {
		return nil
	}
	return r.Unreachable()
}

func (r *Environment) enqueueAll(keys []Key) {
	for _, k := range keys {
		r.Enqueue(k)
	}
}
