package recovery

import (
	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// When a lost award is written again, the evidence of the rollback must survive. The hold in the
// store is not enough, because the store can be restored from a backup too. Each rewrite therefore
// increments the revision in the award's subject, and the ComputeContract records the new value.
// Only the clock ID part of the revision changes, so the revision keeps its position among the
// repository's commits.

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
// deployment's record. That is the case if the award was written while the contract was requested
// in the record, because a rollback that removes the request then removes the award too. The result
// is false for a guest that was requested before its deployment was last published. requestedSince
// is the deployment's status.requestedSince.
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
