package recovery

import (
	"context"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A deployment may have had guests in another installation in two cases:
//   - The deployment was restored from an export.
//   - The deployment is private only because it was created before the default AtprotoRepo existed.
//
// For such a deployment, the deployment controller selects some of the checks below. The requester
// performs the checks, because a ComputeContract can exist before the account is known.

// AnnotationChecks is an annotation on a ComputeContract. Its value is a comma-separated list of
// the checks that must pass before a guest is requested.
const AnnotationChecks = "infra.socialweb.computer/checks"

// These constants are values for AnnotationChecks. The annotation can also contain OutcomeEnded and
// OutcomeFailed. Each of those two checks applies if the contract's latest guest belonged to
// another installation. The check prevents the request if that guest finished with the named
// outcome.
const (
	// CheckOrphans prevents the request if a record has the same name as the private deployment,
	// and that record has an orphan.
	CheckOrphans = "orphans"
	// CheckRecord prevents the request if a record has the same name as the private deployment, and
	// that record has had a guest.
	CheckRecord = "record"
)

// Reasons of the condition Diverged that result from the checks.
const (
	// ReasonRecordHidden means that a private deployment has the same name as a record, and that
	// the record has a guest or a finished job.
	ReasonRecordHidden = "RecordHidden"
	// ReasonAlreadyEnded and ReasonAlreadyFailed mean that the contract finished before it was restored.
	ReasonAlreadyEnded  = "AlreadyEnded"
	ReasonAlreadyFailed = "AlreadyFailed"
)

// HasCheck reports whether AnnotationChecks contains a value.
func HasCheck(c *v1alpha1.ComputeContract, check string) bool {
	return check != "" && slices.Contains(strings.Split(c.Annotations[AnnotationChecks], ","), check)
}

// inUse reports whether a deployment's record exists and has been used. A record has been used if
// its status or its awards show a guest or a finished contract.
func (a Account) inUse(ctx context.Context, uri string, awards []Award) (bool, error) {
	_, key := market.SplitURI(uri)
	record, err := a.Records.Get(ctx, key)
	if err != nil || record == nil {
		return false, err
	}
	status, _ := record.Value["status"].(map[string]any)
	contracts, _ := status["contracts"].([]any)
	return slices.ContainsFunc(contracts, func(item any) bool {
		contract, _ := item.(map[string]any)
		return contract["phase"] != "staged"
	}) || slices.ContainsFunc(awards, func(award Award) bool { return award.Live() || award.Outcome != "" }), nil
}
