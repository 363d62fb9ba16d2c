package recovery

import (
	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A missing award shows that the repository was rolled back. That evidence must survive when the
// requester writes the award again. Putting the deployment on hold in the store is not enough,
// because the store can be restored from a backup too. Each rewrite therefore increments the
// revision in the award's subject, and the ComputeContract stores the new value. A restored
// ComputeContract has the old value, and the mismatch reveals the rollback.
//
// The increment changes only the clock ID of the revision, not its timestamp. The revision
// therefore keeps its position among the repository's commits.

// RewrittenRev returns the revision for the subject of an award that is written again.
func RewrittenRev(rev string) string {
	return syntax.NewTIDFromInteger(syntax.TID(rev).Integer() + 1).String()
}

// SameSubject reports whether two subjects are equal, ignoring the changes that [RewrittenRev]
// makes.
func SameSubject(a, b *v1alpha1.AwardSubject) bool {
	return a != nil && b != nil && a.Record == b.Record && a.Contract == b.Contract && syntax.TID(a.Rev).Time().Equal(syntax.TID(b.Rev).Time())
}

// Witnesses reports whether an award with the given subject can reveal a rollback of the
// deployment's record. The award can do so if it is newer than the contract's request in the
// record. Any rollback that removes the request then removes the award too.
//
// The award is older than the request if the guest was requested first and the deployment was
// published afterwards. In that case, the result is false.
//
// The argument requestedSince is the deployment's status.requestedSince.
func Witnesses(subject *v1alpha1.AwardSubject, record string, requestedSince map[string]string) bool {
	return subject != nil && subject.Record == record && subject.Rev >= requestedSince[subject.Contract]
}

// SubjectIn returns the subject of an award record, or nil if there is none.
func SubjectIn(record *atproto.Record) *v1alpha1.AwardSubject {
	if record == nil {
		return nil
	}
	if awards := Summarize(map[string]*atproto.Record{"": record}); len(awards) == 1 {
		return awards[0].Subject
	}
	return nil
}
