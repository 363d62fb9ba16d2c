package bidder

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/bluesky-social/indigo/atproto/syntax"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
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
	// ReadAnew reads it where its account lives now.
	ReadAnew(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error)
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

// Reconciler carries out what is decided.
type Reconciler struct {
	API    API
	Others Others
	Clock  clock.PassiveClock
	// Wake looks at a key again.
	Wake func(Key)
	// Follow the requesters of an offer, Anyone perhaps, and no others.
	Follow func(offer Key, dids []string)
	// NamedOnly: requesters are heard where an offer names them, and nobody else.
	NamedOnly bool

	rooms     rooms
	ears      ears
	silence   silence
	upkeep    upkeep
	records   market.Memory
	requests  requests
	turned    turnedAway
	deletions deletions
	problems  problems
}

// own records of an offer's account.
func (r *Reconciler) own(k Key, o *v1alpha1.ComputeOffer) (market.Own, error) {
	own, err := r.API.Own(k.Workspace, o.Spec.RepoRef.Name)
	if err != nil {
		return nil, err
	}
	return r.records.Of(own, k.Workspace+"/"+o.Spec.RepoRef.Name, r.Clock), nil
}

// passes bounds how much is done for a request in one go.
const passes = 8

// Reconcile a request until nothing more follows of what is there, or an offer, or the
// requests of an account that may have been missed.
func (r *Reconciler) Reconcile(ctx context.Context, k Key) (again time.Time, err error) {
	o := r.API.Offer(k)
	switch {
	case k.Requester == "":
		again, err = r.offer(ctx, k, o)
		if o != nil && apierrors.IsTooManyRequests(err) {
			err = cmp.Or(r.tell(ctx, k, o, func(s *v1alpha1.ComputeOfferStatus) { setReady(s, o, false, reasonRateLimited, messageRateLimited) }), err)
		}
		return again, err
	case o == nil || o.Status.DID == "" || !k.wellFormed():
		r.report(k, "")
		r.forgetDeletion(k)
		return time.Time{}, nil // it isn't published, or gone with all its guests
	case k.RKey == "":
		return r.resync(ctx, k, o), ctx.Err()
	}
	again, err = r.request(ctx, k, o)
	if err == nil || ctx.Err() != nil || apierrors.IsConflict(err) {
		return again, err
	}
	limited := apierrors.IsTooManyRequests(err)
	if limited {
		r.report(k, reasonRateLimited)
	}
	if stopped := r.stopIfReleased(ctx, k) == nil; !stopped && limited {
		// The delay of the 429 can be an hour, which is too long to miss a release.
		return r.silence.between(k, r.Clock.Now(), time.Second, outageAgain), nil
	}
	return time.Time{}, err
}

// resync enqueues the requests of an account whose events may have been missed, and returns when
// to retry.
func (r *Reconciler) resync(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) time.Time {
	err := r.missed(ctx, k)
	problem := ""
	if errors.Is(err, pdsnet.ErrAddressRefused) && slices.Contains(r.followed(k, o), k.Requester) {
		problem = reasonPrivatePDS
	}
	r.report(k, problem)
	if err != nil {
		return r.silence.next(k, r.Clock.Now())
	}
	r.silence.over(k)
	return time.Time{}
}

// request reconciles one request.
func (r *Reconciler) request(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) (time.Time, error) {
	own, err := r.own(k, o)
	if err != nil {
		return time.Time{}, err
	}
	since := r.turned.now(k)
	s, err := r.look(ctx, k, o, own)
	if err != nil {
		return time.Time{}, err
	}
	for range passes {
		s.Now = r.Clock.Now()
		n := Decide(s)
		if n.Listen {
			if s.Heard = r.listen(ctx, k, s); ctx.Err() != nil {
				return time.Time{}, ctx.Err()
			}
			continue
		}
		more, err := r.act(ctx, k, s, n, own)
		if err != nil {
			return time.Time{}, err
		}
		if more {
			continue
		}
		r.report(k, n.Problem)
		switch {
		case n.Retry:
			return r.silence.next(k, s.Now), nil
		case s.Deployment != nil && s.Heard != nil && s.Heard.Err != nil:
			// The event that caused this reconcile may have been the release, and is not repeated.
			if retry := r.silence.between(k, s.Now, time.Second, outageAgain); n.Again.IsZero() || retry.Before(n.Again) {
				return retry, nil
			}
			return n.Again, nil
		}
		r.silence.over(k)
		if n.TurnedAway && !r.turned.add(k, since) {
			return s.Now, nil
		}
		return n.Again, nil
	}
	return r.Clock.Now(), nil
}

// giveBack room that no guest took, and look again at who was turned away meanwhile.
func (r *Reconciler) giveBack(k Key) {
	if r.rooms.giveBack(k) {
		r.wake(r.turned.changed(k))
	}
}

func (r *Reconciler) wake(keys []Key) {
	for _, k := range keys {
		r.Wake(k)
	}
}

// act does the one thing that is next, and tells whether more may follow of it.
func (r *Reconciler) act(ctx context.Context, k Key, s *Sight, n Next, own market.Own) (more bool, err error) {
	key := func(collection string) atproto.Key {
		return atproto.Key{Collection: collection, RKey: market.BidKey(k.rfpURI())}
	}
	switch {
	case n.Bid != nil:
		_, err := market.Put(ctx, own, s.DID, key(lexicons.MarketBid), n.Bid, s.stands[lexicons.MarketBid])
		return false, err // the award wakes us
	case n.Receipt != nil:
		claims := s.Receipt == nil && s.Deployment == nil && n.Receipt.State == claimed
		if claims && !r.rooms.take(k, s.Offer, s.Heard.RFP.Value.Size, r.API.Guests(k)) {
			s.Heard = nil // another request was faster
			return true, nil
		}
		ref, err := market.Put(ctx, own, s.DID, key(lexicons.MarketReceipt), n.Receipt, s.stands[lexicons.MarketReceipt])
		if err != nil {
			return false, err
		}
		s.Receipt, s.stands[lexicons.MarketReceipt] = &Record[socialweb.MarketReceipt]{ref, n.Receipt}, ref.Cid
		if claims { // the award is read again, now that the claim stands
			s.Heard = nil
		}
		if final(n.Receipt.State) {
			r.giveBack(k)
			r.forgetDeletion(k)
		}
		return true, nil
	case n.Withdraw:
		return false, own.Delete(ctx, key(lexicons.MarketBid), s.stands[lexicons.MarketBid])
	case n.Create != nil:
		err := r.API.Create(ctx, k.Workspace, n.Create)
		if w := &n.Create.Spec.Workloads[0]; apierrors.HasStatusCause(err, "quota-cpu-unstated") {
			w.CPU = effectiveSize(n.Create.Spec.Provider, v1alpha1.GuestSize{}).CPU
			err = r.API.Create(ctx, k.Workspace, n.Create)
		}
		if apierrors.IsAlreadyExists(err) { // the one who made it has crashed, or is another of us
			s.Deployment, err = r.API.Deployment(ctx, k.Workspace, n.Create.Name)
			return err == nil, err
		}
		if s.Refused = refusal(err); s.Refused != "" {
			return true, nil
		}
		return false, err // the deployment wakes us
	case n.Link != nil:
		return false, r.API.Link(ctx, k.Workspace, n.Link) // the deployment enqueues the request
	case n.Delete:
		return false, r.deleteDeployment(ctx, k, s.Deployment, s.Heard != nil && s.Heard.Award != nil && s.Heard.Award.Value.Release != nil)
	}
	return false, nil
}
