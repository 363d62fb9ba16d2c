package events

import (
	"context"
	"maps"
	"slices"
	"strings"

	comatproto "github.com/bluesky-social/indigo/api/atproto"
)

// process delivers a message unless it is a duplicate.
func (f *Firehose) process(ctx context.Context, m *message) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if m.info != nil {
		if m.info.Name == "OutdatedCursor" {
			clear(f.revs)
			f.hub.gapAll("OutdatedCursor: the PDS no longer has the requested events")
		}
		return
	}
	if m.seq == 0 || m.seq <= f.last.seq {
		return
	}
	switch {
	case m.commit != nil:
		f.commit(ctx, m.commit)
	case m.sync != nil:
		if f.hub.subscribed(m.sync.Did) {
			f.gap(m.sync.Did, m.sync.Rev, "#sync: the repository was replaced")
		}
	case m.account != nil:
		ev := Event{Kind: Account, DID: m.account.Did, Active: m.account.Active}
		if m.account.Status != nil {
			ev.Status = *m.account.Status
		}
		f.hub.deliver(ev)
	case m.identity != "":
		f.hub.deliver(Event{Kind: Identity, DID: m.identity})
	}
	select {
	case <-f.hub.changed:
		maps.DeleteFunc(f.revs, func(did, _ string) bool { return !f.hub.subscribed(did) })
	default:
	}
	f.last = m.position
	close(f.progress)
	f.progress = make(chan struct{})
}

// commit delivers a commit. It delivers a Gap instead if the commit does not follow the previous
// rev or fails verification.
func (f *Firehose) commit(ctx context.Context, c *comatproto.SyncSubscribeRepos_Commit) {
	did := c.Repo
	if !f.hub.subscribed(did) {
		delete(f.revs, did)
		return
	}
	last, known := f.revs[did]
	if known && c.Rev <= last {
		return // the other connection has already delivered this commit
	}
	since := ""
	if c.Since != nil {
		since = *c.Since
	}
	switch {
	case c.TooBig:
		f.gap(did, c.Rev, "the commit is too big to list its operations")
		return
	case known && since != last:
		f.gap(did, c.Rev, "commits are missing")
		return
	}
	if err := verify(ctx, c); err != nil {
		f.errorLog.log(ctx, f.o.Clock, err, "Failed to verify a commit in the event stream", "firehose", f.o.URL, "did", did, "rev", c.Rev)
		f.gap(did, c.Rev, "failed to verify a commit")
		return
	}
	f.revs[did] = c.Rev
	f.hub.deliver(Event{Kind: Commit, DID: did, Rev: c.Rev, Since: since, Ops: f.ops(c)})
}

// gap sends a Gap to did's subscribers, and stores rev as the revision that the next commit must
// follow.
func (f *Firehose) gap(did, rev, reason string) {
	f.revs[did] = rev
	f.hub.deliver(Event{Kind: Gap, DID: did, Rev: rev, Reason: reason})
}

// ops returns the commit's operations in the configured collections.
func (f *Firehose) ops(c *comatproto.SyncSubscribeRepos_Commit) []Op {
	var out []Op
	for _, op := range c.Ops {
		collection, rkey, ok := strings.Cut(op.Path, "/")
		if !ok || !wanted(f.o.Collections, collection) {
			continue
		}
		o := Op{Action: op.Action, Collection: collection, RKey: rkey}
		if op.Cid != nil {
			o.CID = op.Cid.String()
		}
		out = append(out, o)
	}
	return out
}

func wanted(collections []string, collection string) bool {
	return len(collections) == 0 || slices.Contains(collections, collection)
}
