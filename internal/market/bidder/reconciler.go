package bidder

import (
	"context"
	"time"

	"github.com/bluesky-social/indigo/atproto/syntax"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Key names a request for an offer, or the offer itself: without a requester.
type Key struct {
	Workspace, Offer string
	// Requester is the account (DID) of the request, and RKey its record key there.
	Requester, RKey string
}

// GetKind is for the queue.
func (Key) GetKind() string { return "ComputeOffer" }

// GetNamespace makes a Key an object to klog: the workspace stands where a namespace does.
func (k Key) GetNamespace() string { return k.Workspace }

// GetName makes a Key an object to klog.
func (k Key) GetName() string {
	if k.Requester == "" {
		return k.Offer
	}
	return k.Offer + ": " + k.Requester + "/" + k.RKey
}

func (k Key) offerKey() Key { return Key{Workspace: k.Workspace, Offer: k.Offer} }

// wellFormed reports whether the account and record key are valid. They come from other parties'
// servers and are written to records, annotations and logs.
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

// Others are the records of everybody else. An error says nothing of a record.
type Others interface {
	// Read a record; nil: it is proven that there is none.
	Read(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error)
	// ReadFresh reads it where its account lives now.
	ReadFresh(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error)
	// List the records of a collection, by their keys.
	List(ctx context.Context, did, collection string) (map[string]*atproto.Record, error)
}

// API is the server of the offers and deployments. What isn't there is NotFound.
type API interface {
	// Offer of a key, from a cache; nil: there is none.
	Offer(k Key) *v1alpha1.ComputeOffer
	// Offers of a workspace, from a cache.
	Offers(workspace string) []*v1alpha1.ComputeOffer
	// Guests of an offer, from a cache. A key without an offer selects the deployments that
	// belong to none.
	Guests(k Key) []*v1alpha1.ManagedDeployment
	// Deployment reads one.
	Deployment(ctx context.Context, workspace, name string) (*v1alpha1.ManagedDeployment, error)
	// Create a deployment.
	Create(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error
	// Link writes the labels and annotations of a deployment of the given resourceVersion.
	Link(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error
	// Delete a deployment that is this one.
	Delete(ctx context.Context, workspace string, d *v1alpha1.ManagedDeployment) error
	// Account (DID) of an AtprotoRepo that can be written; "": it can't be, for the reason.
	// One that isn't there is NotFound.
	Account(ctx context.Context, workspace, repo string) (did, reason string, err error)
	// UpdateOffer writes the status of an offer of the given resourceVersion.
	UpdateOffer(ctx context.Context, workspace string, o *v1alpha1.ComputeOffer) error
	// LetGo takes the finalizer off an offer of the given resourceVersion.
	LetGo(ctx context.Context, workspace string, o *v1alpha1.ComputeOffer) error
	// Own records of an offer's account.
	Own(workspace, repo string) (market.Own, error)
}

// Environment holds the dependencies and the state that the reconcilers share.
type Environment struct {
	API    API
	Others Others
	Clock  clock.PassiveClock
	// Wake looks at a key again.
	Wake func(Key)
	// Follow the requesters of an offer, Anyone perhaps, and no others.
	Follow func(offer Key, dids []string)
	// NamedOnly: requesters are heard where an offer names them, and nobody else.
	NamedOnly bool

	records   market.Memory
	turned    turnedAway
	deletions deletions
	problems  problems
}

// own records of an offer's account.
func (r *Environment) own(k Key, o *v1alpha1.ComputeOffer) (market.Own, error) {
	own, err := r.API.Own(k.Workspace, o.Spec.RepoRef.Name)
	if err != nil {
		return nil, err
	}
	return r.records.Of(own, k.Workspace+"/"+o.Spec.RepoRef.Name, r.Clock), nil
}

// Reconciler routes each key to the reconciler for its job. The reconcilers share one queue.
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
		requestReconciler: &requestReconciler{Environment: env},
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
		r.forgetDeletion(k)
		return time.Time{}, nil // it isn't published, or gone with all its guests
	case k.RKey == "":
		return r.resyncReconciler.resync(ctx, k, o), ctx.Err()
	}
	return r.requestReconciler.Reconcile(ctx, k, o)
}

func (r *Environment) wake(keys []Key) {
	for _, k := range keys {
		r.Wake(k)
	}
}
