package bidder

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// records is an in-memory repository of one account.
type records map[atproto.Key]*atproto.Record

func (r records) Get(_ context.Context, key atproto.Key) (*atproto.Record, error) { return r[key], nil }

func (r records) Put(_ context.Context, key atproto.Key, value map[string]any, _ string) error {
	cid, err := recordcid.Of(value)
	r[key] = &atproto.Record{CID: cid, Value: value}
	return err
}

func (r records) Delete(_ context.Context, key atproto.Key, _ string) error {
	delete(r, key)
	return nil
}

func (r records) List(_ context.Context, collection string) (map[string]*atproto.Record, error) {
	out := map[string]*atproto.Record{}
	for key, rec := range r {
		if key.Collection == collection {
			out[key.RKey] = rec
		}
	}
	return out, nil
}

// provider is a fake API server whose offers all belong to one account.
type provider struct {
	API       // API is nil, and supplies the methods that offers do not use.
	offers    map[string]*v1alpha1.ComputeOffer
	guests    map[string][]*v1alpha1.ManagedDeployment
	own       records
	noAccount bool // noAccount makes Account return NotFound.
}

func (p *provider) Offer(k Key) *v1alpha1.ComputeOffer { return p.offers[k.Offer] }

func (p *provider) Offers(string) (out []*v1alpha1.ComputeOffer) {
	for o := range maps.Values(p.offers) {
		out = append(out, o)
	}
	return out
}

func (p *provider) Guests(k Key) []*v1alpha1.ManagedDeployment { return p.guests[k.Offer] }

func (p *provider) Account(context.Context, string, string) (did, reason string, err error) {
	if p.noAccount {
		return "", "", apierrors.NewNotFound(schema.GroupResource{Resource: "atprotorepos"}, "provider")
	}
	return us, "", nil
}

func (p *provider) UpdateOffer(_ context.Context, _ string, o *v1alpha1.ComputeOffer) error {
	p.offers[o.Name] = o
	return nil
}

func (p *provider) RemoveOfferFinalizer(_ context.Context, _ string, o *v1alpha1.ComputeOffer) error {
	delete(p.offers, o.Name)
	return nil
}

func (p *provider) Own(string, string) (market.Own, error) { return p.own, nil }

// An account can publish only one offering record, and only one bid per request. If the account has
// a second ComputeOffer, that offer must wait until the first is deleted. It must not change the
// first offer's records.
func TestSecondOfferOfAnAccount(t *testing.T) {
	p := &provider{offers: map[string]*v1alpha1.ComputeOffer{}, guests: map[string][]*v1alpha1.ManagedDeployment{}, own: records{}}
	var enqueued []Key
	r := NewReconciler(&Environment{
		API: p, Clock: clocktesting.NewFakePassiveClock(start),
		Enqueue: func(k Key) { enqueued = append(enqueued, k) }, Follow: func(Key, []string) {},
	})
	reconcile := func(names ...string) {
		t.Helper()
		for _, name := range names {
			if _, err := r.Reconcile(t.Context(), Key{Offer: name}); err != nil {
				t.Fatal(err)
			}
		}
	}
	want := func(name, reason string) {
		t.Helper()
		c := meta.FindStatusCondition(p.offers[name].Status.Conditions, v1alpha1.ConditionReady)
		if c == nil || c.Reason != reason || (p.offers[name].Status.DID == us) != (reason == reasonPublished) {
			t.Errorf("%s: status = %+v, want reason %s", name, p.offers[name].Status, reason)
		}
	}
	add := func(name string, age time.Duration) {
		o := anOffer()
		o.Name, o.CreationTimestamp = name, metav1.NewTime(start.Add(-age))
		p.offers[name] = o
	}
	add("first", time.Hour)
	add("a-second", time.Minute)
	reconcile("a-second", "first", "a-second")
	want("first", reasonPublished)
	want("a-second", reasonAlreadyOffered)

	p.offers["a-second"].DeletionTimestamp = new(metav1.NewTime(start))
	reconcile("a-second")
	if p.offers["a-second"] != nil || p.own[offeringKey] == nil {
		t.Errorf("after deleting the second offer: offers = %v, records = %v, want the first offer and its offering", p.offers, p.own)
	}

	add("b-second", time.Minute)
	reconcile("b-second")
	p.offers["first"].DeletionTimestamp = new(metav1.NewTime(start))
	reconcile("first", "first")
	if p.offers["first"] != nil || len(p.own) > 0 || fmt.Sprint(enqueued) != fmt.Sprint([]Key{{Offer: "b-second"}}) {
		t.Fatalf("after deleting the first offer: offers = %v, records = %v, enqueued %v, want no records and b-second enqueued", p.offers, p.own, enqueued)
	}
	reconcile("b-second")
	want("b-second", reasonPublished)

	// An offer that already has guests remains the account's active offer, even if another offer is
	// older.
	add("older", time.Hour)
	p.guests["b-second"] = []*v1alpha1.ManagedDeployment{{}}
	reconcile("older", "b-second")
	want("older", reasonAlreadyOffered)
	want("b-second", reasonPublished)
	enqueued, p.guests = nil, nil
	reconcile("b-second")
	want("b-second", reasonAlreadyOffered)
	if fmt.Sprint(enqueued) != fmt.Sprint([]Key{{Offer: "older"}}) {
		t.Errorf("enqueued %v after the guests were deleted, want the older offer", enqueued)
	}
	reconcile("older")
	want("older", reasonPublished)
}

// Suppose that an offer refers to an AtprotoRepo that does not exist. The offer can still be
// deleted, whether or not it was published.
func TestOfferWithoutAnAccount(t *testing.T) {
	for _, published := range []string{"", us} {
		o := anOffer()
		o.Status.DID = published
		p := &provider{offers: map[string]*v1alpha1.ComputeOffer{o.Name: o}, noAccount: true}
		r := NewReconciler(&Environment{API: p, Clock: clocktesting.NewFakePassiveClock(start), Enqueue: func(Key) {}, Follow: func(Key, []string) {}})
		for _, deleted := range []bool{false, true} {
			if deleted {
				p.offers[o.Name].DeletionTimestamp = new(metav1.NewTime(start))
			}
			if _, err := r.Reconcile(t.Context(), Key{Offer: o.Name}); err != nil || (p.offers[o.Name] == nil) != deleted {
				t.Errorf("deleted = %t: got error %v and offers %v, want only a deleted offer to be removed", deleted, err, p.offers)
			}
		}
	}
}

// In this test, the offer allows any account to rent. However, the bidder can discover requests
// only from accounts whose DIDs are listed. The offer's Ready condition must report this
// limitation.
func TestOpenOfferReportsMissingDiscovery(t *testing.T) {
	for named, want := range map[bool]string{true: reasonUnheard, false: reasonPublished} {
		o := anOffer()
		o.Spec.Requesters = []string{us, Anyone}
		p := &provider{offers: map[string]*v1alpha1.ComputeOffer{o.Name: o}, own: records{}}
		r := NewReconciler(&Environment{API: p, Clock: clocktesting.NewFakePassiveClock(start), Enqueue: func(Key) {}, Follow: func(Key, []string) {}, NamedOnly: named})
		if _, err := r.Reconcile(t.Context(), Key{Offer: o.Name}); err != nil {
			t.Fatal(err)
		}
		if c := meta.FindStatusCondition(p.offers[o.Name].Status.Conditions, v1alpha1.ConditionReady); c == nil || c.Reason != want || p.own[offeringKey] == nil {
			t.Errorf("named only %t: %+v, want %s", named, c, want)
		}
	}
}

// Suppose that no hosting controller picks up a guest. The offer must report that the provider is
// missing. It must decline new requests until the problem is resolved.
func TestOfferReportsAMissingProvider(t *testing.T) {
	o, guest := anOffer(), &v1alpha1.ManagedDeployment{}
	guest.Name, guest.CreationTimestamp, guest.Spec.Provider = "guest", metav1.NewTime(start), o.Spec.Provider
	p := &provider{offers: map[string]*v1alpha1.ComputeOffer{o.Name: o}, guests: map[string][]*v1alpha1.ManagedDeployment{o.Name: {guest}}, own: records{}}
	clock := clocktesting.NewFakePassiveClock(start)
	var enqueued []Key
	r := NewReconciler(&Environment{API: p, Clock: clock, Enqueue: func(k Key) { enqueued = append(enqueued, k) }, Follow: func(Key, []string) {}})
	request := Key{Offer: o.Name, Requester: alice, RKey: "x-1"}
	for _, step := range []struct {
		after  time.Duration
		offers string // offers is the provider in the offer's spec.
		phase  v1alpha1.DeploymentPhase
		reason string
		again  time.Duration // again is the longest allowed requeue delay.
	}{
		{0, "local", v1alpha1.DeploymentPending, reasonPublished, pickupTimeout},
		{pickupTimeout, "local", v1alpha1.DeploymentPending, reasonNoProvider, pickupTimeout},
		{pickupTimeout, "local", v1alpha1.DeploymentProvisioning, reasonPublished, gcInterval},
		{pickupTimeout, "local", v1alpha1.DeploymentPending, reasonNoProvider, pickupTimeout},
		{0, "another", v1alpha1.DeploymentPending, reasonPublished, gcInterval},
	} {
		p.offers[o.Name].Spec.Provider = step.offers
		clock.SetTime(clock.Now().Add(step.after))
		guest.Status.Phase = step.phase
		again, err := r.Reconcile(t.Context(), Key{Offer: o.Name})
		if err != nil || again.IsZero() || again.Sub(clock.Now()) > step.again {
			t.Errorf("%s: requeued at %s with error %v, want an earlier requeue and no error", step.phase, again, err)
		}
		if c := readyCondition(p.offers[o.Name]); c.Reason != step.reason {
			t.Errorf("%s: %+v, want %s", step.phase, c, step.reason)
		}
		r.declined.add(request, r.declined.version(request))
	}
	if !slices.Equal(enqueued, []Key{request, request}) {
		t.Errorf("enqueued %v, want the declined request twice", enqueued)
	}
}

// A Jetstream can omit an account, whose released guest would then keep running.
func TestOpenOfferFollowsItsTenants(t *testing.T) {
	o, guest := anOffer(), &v1alpha1.ManagedDeployment{}
	o.Spec.Requesters, guest.Spec.Tenant = []string{Anyone}, us
	p := &provider{guests: map[string][]*v1alpha1.ManagedDeployment{o.Name: {guest}}}
	if got := (&Environment{API: p}).followed(Key{Offer: o.Name}, o); !slices.Equal(got, []string{Anyone, us}) {
		t.Errorf("followed %v, want everybody and the tenant", got)
	}
}
