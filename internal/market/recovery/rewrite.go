package recovery

import (
	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Rewriting a lost award must not erase the evidence of the rollback, because the store that
// recorded the hold can be restored as well. Each rewrite therefore increments the revision in the
// award's subject, and the ComputeContract records the new value. Only the revision's clock ID
// changes, so its order among the repository's commits stays the same.

// RewrittenRev returns the revision for the subject of an award that is written again.
func RewrittenRev(rev string) string {
	return syntax.NewTIDFromInteger(syntax.TID(rev).Integer() + 1).String()
}

// SameSubject reports whether two subjects are equal except for rewrites.
func SameSubject(a, b *v1alpha1.AwardSubject) bool {
	return a != nil && b != nil && a.Record == b.Record && a.Contract == b.Contract && syntax.TID(a.Rev).Time().Equal(syntax.TID(b.Rev).Time())
}

// Witnesses reports whether an award with the given subject was written while the record requested
// its contract. Only then does a rollback that removes the request also remove the award. The
// result is false for a guest that was requested before its deployment was last published.
// requestedSince is the deployment's status.requestedSince.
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
