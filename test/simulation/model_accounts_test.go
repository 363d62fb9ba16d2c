package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/lexicons"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
)

var recordsResource = schema.GroupResource{Group: "socialweb.computer", Resource: "records"}

// errUnavailable is the error for a read from a PDS that is down.
var errUnavailable = errors.New("the PDS is unavailable")

// records is the content of a repository.
type records map[atproto.Key]*atproto.Record

// account is a repository on a PDS.
type account struct {
	*world
	did string
	// The homes slice holds one copy of the repository for each PDS that the account has used. The
	// current PDS comes last. Each earlier PDS still serves the content that it had when the
	// account moved away.
	homes   []records
	backups []records
	// down is true during an outage. downAt and upAt are the start and end of the latest outage.
	// The outage field is the length of the last outage that has ended.
	down         bool
	downAt, upAt time.Time
	outage       time.Duration
}

// setOutage starts or ends an outage of the PDS.
func (a *account) setOutage(down bool) {
	if a.down == down {
		return
	}
	if a.down = down; down {
		a.downAt = a.now
		return
	}
	a.upAt, a.outage = a.now, a.now.Sub(a.downAt)
	a.changed(a.did, atproto.Key{})
}

func (a *account) current() records { return a.homes[len(a.homes)-1] }

// put writes a record, or deletes it if value is nil, and notifies the account's followers.
func (a *account) put(key atproto.Key, value map[string]any) {
	next := maps.Clone(a.current())
	if value == nil {
		delete(next, key)
	} else {
		cid, err := recordcid.Of(value)
		if err != nil {
			panic(err)
		}
		next[key] = &atproto.Record{CID: cid, Value: value}
		a.invariants.record(a, key, next[key])
	}
	a.homes[len(a.homes)-1] = next
	a.changed(a.did, key)
}

// restore replaces the repository with a backup.
func (a *account) restore(b records) {
	a.homes[len(a.homes)-1] = b
	a.changed(a.did, atproto.Key{})
}

// ownRecords gives an installation's controllers access to its own records, as the market
// subresource does.
type ownRecords struct{ *account }

func (o ownRecords) call(ctx context.Context, what string, key atproto.Key, do func() error) error {
	return call(ctx, what+" "+key.Path()+" of "+o.did, func() error {
		if o.down {
			return apierrors.NewServiceUnavailable("the PDS is unavailable")
		}
		return do()
	})
}

func (o ownRecords) Get(ctx context.Context, key atproto.Key) (out *atproto.Record, err error) {
	err = o.call(ctx, "read own", key, func() error {
		out = o.current()[key]
		return nil
	})
	return out, err
}

func (o ownRecords) List(ctx context.Context, collection string) (out map[string]*atproto.Record, err error) {
	err = o.call(ctx, "read all own", atproto.Key{Collection: collection}, func() error {
		out = o.current().of(collection)
		return nil
	})
	return out, err
}

func (r records) of(collection string) map[string]*atproto.Record {
	out := map[string]*atproto.Record{}
	for key, rec := range r {
		if key.Collection == collection {
			out[key.RKey] = rec
		}
	}
	return out
}

// swap returns a conflict unless the record still has the expected CID.
func (o ownRecords) swap(key atproto.Key, was string) error {
	is := o.current()[key]
	if is == nil && was != "" || is != nil && is.CID != was {
		return apierrors.NewConflict(recordsResource, key.Path(), errors.New("swap not met"))
	}
	return nil
}

func (o ownRecords) Put(ctx context.Context, key atproto.Key, value map[string]any, was string) error {
	return o.call(ctx, "put", key, func() error {
		if err := lexicons.ValidateAs(key.Collection, value); err != nil {
			o.fail("a controller wrote an invalid record: %v", err)
		}
		cid, err := recordcid.Of(value)
		if err != nil {
			return err
		}
		if is := o.current()[key]; is != nil && is.CID == cid {
			return nil // Like a real PDS, ignore the swap if the record is unchanged.
		}
		if err := o.swap(key, was); err != nil {
			return err
		}
		o.invariants.checkWrite(o.account, key, &atproto.Record{CID: cid, Value: value})
		o.put(key, value)
		o.writes++
		return nil
	})
}

func (o ownRecords) Delete(ctx context.Context, key atproto.Key, was string) error {
	return o.call(ctx, "delete", key, func() error {
		if err := o.swap(key, was); err != nil {
			return err
		}
		o.put(key, nil)
		return nil
	})
}

// network lets one controller read other accounts. Like the real client, it caches the PDS of each
// account.
type network struct {
	*world
	places map[string]place
	mu     sync.Mutex // The API server reads from several hosts at once.
}

type place struct {
	home int
	at   time.Time
}

func (n *network) read(ctx context.Context, what, did string, fresh bool, do func(records)) error {
	return call(ctx, "read "+what+" of "+did, func() error {
		n.mu.Lock()
		defer n.mu.Unlock()
		a := n.accounts[did]
		if a == nil {
			return fmt.Errorf("%s: %w", did, atproto.ErrRepoNotFound)
		}
		p, known := n.places[did]
		if !known || fresh || n.now.Sub(p.at) >= 5*time.Minute {
			p = place{len(a.homes) - 1, n.now}
			n.places[did] = p
		}
		if a.down && p.home == len(a.homes)-1 {
			return errUnavailable
		}
		do(a.homes[p.home])
		return nil
	})
}

func (n *network) Read(ctx context.Context, did string, key atproto.Key) (out *atproto.Record, err error) {
	err = n.read(ctx, key.Path(), did, false, func(r records) { out = r[key] })
	return out, err
}

func (n *network) ReadFresh(ctx context.Context, did string, key atproto.Key) (out *atproto.Record, err error) {
	err = n.read(ctx, key.Path()+" anew", did, true, func(r records) { out = r[key] })
	return out, err
}

func (n *network) ReadEach(ctx context.Context, dids []string, key atproto.Key) (found map[string]*atproto.Record, failed map[string]error) {
	found, failed = map[string]*atproto.Record{}, map[string]error{}
	for _, did := range dids {
		rec, err := n.Read(ctx, did, key)
		if err != nil {
			failed[did] = err
			continue
		}
		found[did] = rec
	}
	return found, failed
}

func (n *network) List(ctx context.Context, did, collection string) (out map[string]*atproto.Record, err error) {
	err = n.read(ctx, "all "+collection, did, false, func(r records) { out = r.of(collection) })
	return out, err
}

// short returns an account's name without the DID prefix, for the history.
func short(did string) string { return strings.TrimPrefix(did, "did:web:") }
