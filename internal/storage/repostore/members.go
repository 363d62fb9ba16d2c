package repostore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// Members describes the records of a collection, as far as this replica knows them.
type Members struct {
	// Items is sorted by URI, and lists two groups of records:
	//   - Records that have an object, even if a user bound that object and the collection does not
	//     own it.
	//   - Records that have no object because another object already uses their name.
	Items []Member
	// Beyond is the number of records that have no object because a limit was reached.
	Beyond int
	// WorkspaceFull is true if the limit that was reached is the workspace's quota.
	WorkspaceFull bool
	// Compared is true if a resync has completed since the collection was configured. In that case,
	// every record within the limits has an object.
	Compared bool
}

// Member is one record of a collection.
type Member struct {
	// URI is the record's AT URI.
	URI string
	// Name and UID identify the record's object.
	Name string
	UID  types.UID
	// CID is the record version that the object reflects. It is empty if the record was deleted and
	// finalizers keep the object.
	CID string
	// Child is true if the collection owns the object, and false if a user bound it.
	Child bool
	// Conflict is true if the record has no object because another object uses Name.
	Conflict bool
}

// MembersMark is a fingerprint of Members. The Who field changes when members may have been added
// or removed. The What field also changes when a member's content may have changed.
type MembersMark struct{ Who, What string }

// MembersMark returns a collection's fingerprint without calling etcd or the PDS. The result ok is
// false if the repository is not mounted or has no such collection.
func (h *Hub) MembersMark(workspace, repo, nsid string) (mark MembersMark, ok bool) {
	m := h.mountNamed(workspace, repo)
	if m == nil {
		return MembersMark{}, false
	}
	known := m.progress.KnownRev()
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.collected[nsid]
	if c == nil {
		return MembersMark{}, false
	}
	mark.Who = fmt.Sprint(m.identityChanges.Load(), " ", len(m.conflicts), " ", m.overLimit[nsid].Len(), " ", c.compared, " ", known == "")
	mark.What = mark.Who + " " + known
	return mark, true
}

// Members reads the records of a collection. ok has the same meaning as in MembersMark.
func (h *Hub) Members(ctx context.Context, workspace, repo, nsid string) (out Members, ok bool, err error) {
	m, s := h.mountNamed(workspace, repo), h.storeFor(nsid)
	if m == nil || s == nil {
		return Members{}, false, nil
	}
	m.mu.Lock()
	c := m.collected[nsid]
	if c == nil {
		m.mu.Unlock()
		return Members{}, false, nil
	}
	owner := c.Owner.UID
	out.Compared = c.compared
	waiting := m.overLimit[nsid].First(backlog.WaitingBound)
	out.Beyond = m.overLimit[nsid].Len() - len(waiting)
	for uri, name := range m.conflicts {
		if u, ok := objectdb.ParseURI(uri); ok && u.Collection == nsid {
			out.Items = append(out.Items, Member{URI: uri, Name: name, Conflict: true})
		}
	}
	m.mu.Unlock()
	ids, err := s.db.Identities(ctx, m.Workspace, m.Repo.DID())
	if err != nil {
		return Members{}, false, err
	}
	for _, key := range waiting {
		if ids[key.RKey] == nil { // Otherwise a user has bound the record in the meantime.
			out.Beyond++
		}
	}
	if out.Beyond > 0 {
		free, err := h.free(ctx, workspace)
		if err != nil {
			return Members{}, false, err
		}
		out.WorkspaceFull = free.Limited && m.quotaExhausted(nsid, free)
	}
	out.Items = slices.DeleteFunc(out.Items, func(i Member) bool {
		u, _ := objectdb.ParseURI(i.URI)
		return ids[u.RKey] != nil
	})
	served, err := s.served(ctx, m, ids, owner)
	if err != nil {
		return Members{}, false, err
	}
	out.Items = append(out.Items, served...)
	slices.SortFunc(out.Items, func(a, b Member) int { return strings.Compare(a.URI, b.URI) })
	return out, true, nil
}

// served takes the identities of a collection's records, and returns a Member for each
// record that has an object.
func (s *Store) served(ctx context.Context, m *mount, ids map[string]*objectdb.Identity, owner types.UID) ([]Member, error) {
	members, names := make([]Member, 0, len(ids)), make([]string, 0, len(ids))
	for rkey, id := range ids {
		uri := objectdb.URIOf(m.Repo.DID(), atproto.Key{Collection: s.mapper.Collection(), RKey: rkey})
		members = append(members, Member{URI: uri.String(), Name: id.Name, UID: id.UID, Child: id.Owner == owner})
		names = append(names, id.Name)
	}
	stamps, err := s.db.Stamps(ctx, m.Workspace, names, m.allowance.atOnce(objectdb.ViewsPerTxn))
	if err != nil {
		return nil, err
	}
	var out []Member
	for n, i := range members {
		if stamps[n].URI == i.URI { // Otherwise the view was lost and will be rebuilt.
			i.CID = stamps[n].CID
			out = append(out, i)
		}
	}
	return out, nil
}

// followIdentities watches the identity keys. A mount therefore notices when one of its records
// gains or loses an object, even if another replica made the change.
func (h *Hub) followIdentities(ctx context.Context) {
	prefix := h.db.Keys.Prefix + "/uids/"
	for ctx.Err() == nil {
		wctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
		for resp := range h.db.Etcd.Watch(wctx, prefix, clientv3.WithPrefix()) {
			if resp.Err() != nil {
				break
			}
			for _, e := range resp.Events {
				// <resource>/<workspace>/<did>/<rkey>
				if parts := strings.Split(strings.TrimPrefix(string(e.Kv.Key), prefix), "/"); len(parts) == 4 {
					h.touch(parts[1], parts[2])
				}
			}
		}
		cancel()
		for _, m := range h.allMounts() {
			m.identityChanges.Add(1) // The watch ended, so changes may have been missed.
		}
		select {
		case <-ctx.Done():
		case <-h.clock.After(time.Second):
		}
	}
}

func (h *Hub) touch(workspace, did string) {
	for _, m := range h.mountsIn(workspace) {
		if m.Repo.DID() == did {
			m.identityChanges.Add(1)
		}
	}
}
