package quota

import "time"

// The tracker follows views and intents with separate watches. If the watch on intents lags, the
// tracker may still see an old intent of a deleted object. That intent looks like an unfinished
// create request, and would count against the quota. However, a view is always deleted together
// with its intent. When the tracker sees a view's deletion, it can therefore stop counting all
// earlier intents of that object.

// objectKey identifies an object among all workspaces.
type objectKey struct {
	workspace string
	id        id
}

// deletedView describes the deletion of a view at a revision that the intent watch has not reached
// yet.
type deletedView struct {
	key      objectKey
	revision int64
	until    time.Time // The watch never reaches a revision that changes no intent, so the entry expires.
}

// viewDeletedLocked is called when an object's view was deleted at the given revision. It stops
// counting the object's earlier intents.
func (t *Tracker) viewDeletedLocked(a *account, key objectKey, revision int64) {
	if t.intents.revision >= revision {
		return
	}
	a.set(t.intents, key.id, -1)
	t.deletedAt[key] = revision
	t.deletions = append(t.deletions, deletedView{key, revision, t.clock.Now().Add(unknownTerm)})
}

// forgetDeletionsLocked discards each recorded deletion that has expired, or whose revision the
// intent watch has reached.
func (t *Tracker) forgetDeletionsLocked() {
	for now := t.clock.Now(); len(t.deletions) > 0; t.deletions = t.deletions[1:] {
		d := t.deletions[0]
		if d.revision > t.intents.revision && !now.After(d.until) {
			return
		}
		if t.deletedAt[d.key] == d.revision {
			delete(t.deletedAt, d.key)
		}
	}
}
