package simulation

import (
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

const (
	workspace = "default"
	repo      = "repo"

	day             = 24 * time.Hour
	keepUnreachable = 10 * day
)

// world contains the simulated time, accounts and installations. The property test uses up to two
// requesting installations and three hosts, two of which share an account.
type world struct {
	now        time.Time
	accounts   map[string]*account
	requesters []*requesterSite
	hosts      []*host
	guests     []*machine
	invariants *invariants
	fail       func(string, ...any)
	history    []string
	uids       int
	versions   int
	writes     int      // the number of record writes by controllers
	calls      []string // the calls that controllers made in fault-free reconciles
	left       int      // limits the reconciles in work, unless it is 0
	// dropGuestReplies is true while requesters receive no replies from their guests.
	dropGuestReplies bool
}

func (w *world) note(format string, args ...any) {
	w.history = append(w.history, w.now.Format("02T15:04:05 ")+fmt.Sprintf(format, args...))
}

func (w *world) uid() types.UID {
	w.uids++
	return types.UID(fmt.Sprintf("%08d-0000-4000-8000-000000000000", w.uids))
}

func (w *world) version() string {
	w.versions++
	return fmt.Sprint(w.versions)
}

// sshKey returns a public key that is derived from n.
func sshKey(n int) string {
	seed := sha256.Sum256([]byte{byte(n), byte(n >> 8)})
	key, err := ssh.NewPublicKey(ed25519.NewKeyFromSeed(seed[:]).Public())
	if err != nil {
		panic(err)
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
}

// account returns the account with a DID, or with the did:web of a host name.
func (w *world) account(name string) *account {
	did := name
	if !strings.HasPrefix(name, "did:") {
		did = "did:web:" + name
	}
	if w.accounts[did] == nil {
		w.accounts[did] = &account{world: w, did: did, homes: []records{{}}}
	}
	return w.accounts[did]
}

func newWorld(fail func(string, ...any)) *world {
	w := &world{now: time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC), accounts: map[string]*account{}}
	w.fail = func(format string, args ...any) {
		fail("%s\n%s", fmt.Sprintf(format, args...), strings.Join(w.history, "\n"))
	}
	w.invariants = newInvariants(w)
	return w
}

func (w *world) addRequester(name string, skew time.Duration, rules requester.Rules) {
	w.uids++
	a := &requesterSite{
		world: w, account: w.account(name), clock: skewed{w, skew}, holder: string(w.uid()), authority: sshKey(w.uids),
		rules: rules, contracts: map[string]*contract{},
	}
	w.requesters = append(w.requesters, a)
	for i := range a.controllers {
		a.controllers[i] = &requesterReplica{requesterSite: a}
		a.controllers[i].start()
	}
}

func (w *world) addHost(name string, skew time.Duration) *host {
	o := &v1alpha1.ComputeOffer{ObjectMeta: metav1.ObjectMeta{Name: "offer", UID: w.uid(), Generation: 1, ResourceVersion: w.version()}}
	o.Spec = v1alpha1.ComputeOfferSpec{
		RepoRef: v1alpha1.RepoReference{Name: repo}, Provider: "model", Images: []v1alpha1.OfferedImage{{Name: "debian", Source: "x"}},
		GuestsPerRequester: new(int32(50)), KeepUnreachableSeconds: new(int32(keepUnreachable.Seconds())),
	}
	for _, a := range w.requesters {
		o.Spec.Requesters = append(o.Spec.Requesters, a.did)
	}
	h := &host{world: w, account: w.account(name), clock: skewed{w, skew}, offer: o, deployments: map[string]*v1alpha1.ManagedDeployment{}, used: map[string]bool{}}
	w.hosts = append(w.hosts, h)
	for i := range h.controllers {
		h.controllers[i] = &bidderReplica{host: h}
		h.controllers[i].start()
	}
	return h
}

// changed notifies an account's followers that a record has changed. If the key is the
// zero value, the followers learn instead that they may have missed events.
func (w *world) changed(did string, key atproto.Key) {
	for _, a := range w.requesters {
		for _, c := range a.controllers {
			for k, f := range c.follows {
				if slices.Contains(f.dids, did) && (key.RKey == "" || key.RKey == f.rkey) {
					c.queue.add(k, w.now)
				}
			}
		}
	}
	for _, h := range w.hosts {
		for _, b := range h.controllers {
			if slices.Contains(b.follows, did) && (key.RKey == "" || key.Collection == lexicons.MarketRFP || key.Collection == lexicons.MarketAward) {
				b.queue.add(bidder.Key{Workspace: workspace, Offer: offerKey.Offer, Requester: did, RKey: key.RKey}, w.now)
			}
		}
	}
}

// queue is a work queue that stores when each key is due.
type queue[K comparable] struct {
	due      map[K]time.Time
	failures map[K]int
}

func (q *queue[K]) add(k K, at time.Time) {
	if q.due == nil {
		q.due, q.failures = map[K]time.Time{}, map[K]int{}
	}
	if was, waits := q.due[k]; !waits || at.Before(was) {
		q.due[k] = at
	}
}

// done requeues a key according to the result of its reconcile. The last argument is the skew of
// the controller's clock.
func (q *queue[K]) done(k K, now time.Time, r *run, by time.Duration) {
	if r.err != nil {
		q.failures[k]++
		q.add(k, now.Add(min(10*time.Millisecond<<min(q.failures[k], 20), 30*time.Second)))
		return
	}
	if delete(q.failures, k); !r.requeueAt.IsZero() {
		q.add(k, r.requeueAt.Add(-by)) // Convert from the controller's clock to the simulated time.
	}
}
