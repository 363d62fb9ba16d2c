package recovery

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/bluesky-social/indigo/atproto/syntax"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// These are the outcomes of a released award. An award has no outcome if a user asked to release
// its guest, or if the guest was released before it could receive user data.
const (
	// OutcomeEnded means that the contract is over and must not run again.
	OutcomeEnded = "ended"
	// OutcomeFailed means that only a replace policy may run the contract again.
	OutcomeFailed = "failed"
)

// staleAfter is the age at which a heartbeat is reported as stale. Heartbeats are written daily.
// After three and a half days without a heartbeat, a bidder announces that it will end the guest.
const staleAfter = 48 * time.Hour

// Award summarizes an award record.
type Award struct {
	// Key is the record key, which the award shares with its rfp.
	Key string `json:"key"`
	// Holder names the installation that requested the guest.
	Holder string `json:"holder"`
	// Bidder is the DID of the host. It is empty if no bid was accepted.
	Bidder string `json:"bidder,omitempty"`
	// Subject identifies the deployment and the contract that the award is for. It is nil if the
	// ComputeContract has no deployment, or if an older version of this software wrote the award.
	Subject    *v1alpha1.AwardSubject `json:"subject,omitempty"`
	Price      string                 `json:"price,omitempty"`
	CreatedAt  time.Time              `json:"createdAt"`
	Released   bool                   `json:"released,omitempty"`
	ReleasedAt time.Time              `json:"releasedAt,omitzero"`
	Outcome    string                 `json:"outcome,omitempty"`
}

// Live reports whether a guest may be running for the award.
func (a Award) Live() bool { return a.Bidder != "" && !a.Released }

// For reports whether the award is for a contract of the deployment that has the given record.
func (a Award) For(record, contract string) bool {
	return a.Subject != nil && a.Subject.Record == record && a.Subject.Contract == contract
}

// AwardKey returns the key of an award record.
func AwardKey(rkey string) atproto.Key {
	return atproto.Key{Collection: lexicons.MarketAward, RKey: rkey}
}

// KeyOf returns the record key of an attempt's rfp and award.
func KeyOf(attempt *v1alpha1.ContractAttempt) string {
	return attempt.RFP.URI[strings.LastIndexByte(attempt.RFP.URI, '/')+1:]
}

// maxKeyNumber is the highest attempt number that keyFormat matches.
const maxKeyNumber = 999_999_999

var keyFormat = regexp.MustCompile(`^(.+)-(\d{1,9})-[0-9a-z]+$`)

// ParseKey extracts the UID of the ComputeContract and the attempt number from a record key. Both
// results are zero if other software chose the key.
func ParseKey(rkey string) (uid types.UID, attempt int) {
	match := keyFormat.FindStringSubmatch(rkey)
	if match == nil {
		return "", 0
	}
	attempt, _ = strconv.Atoi(match[2]) // The pattern matches only numbers that fit.
	return types.UID(match[1]), attempt
}

// Summarize returns the valid awards among records, oldest first.
func Summarize(records map[string]*atproto.Record) []Award {
	var awards []Award
	for rkey, record := range records {
		if value, err := market.Decode[socialweb.MarketAward](lexicons.MarketAward, record); err == nil {
			awards = append(awards, summarize(rkey, value))
		}
	}
	slices.SortFunc(awards, func(a, b Award) int { return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.Key, b.Key)) })
	return awards
}

func summarize(rkey string, value *socialweb.MarketAward) Award {
	award := Award{Key: rkey, Holder: value.Holder, Price: ptr.Deref(value.Price, "")}
	award.CreatedAt, _ = time.Parse(time.RFC3339, value.CreatedAt) // The lexicon checks the format.
	if value.Bid != nil {
		award.Bidder, _ = market.SplitURI(value.Bid.Uri)
	}
	if s := value.Subject; s != nil {
		award.Subject = &v1alpha1.AwardSubject{Record: ptr.Deref(s.Record, ""), Contract: s.Contract, Rev: ptr.Deref(s.Rev, "")}
	}
	if value.Release != nil {
		award.Released, award.Outcome = true, ptr.Deref(value.Release.Outcome, "")
		award.ReleasedAt, _ = time.Parse(time.RFC3339, value.Release.At)
	}
	return award
}

func (a Account) awards(ctx context.Context) ([]Award, error) {
	records, err := a.Records.List(ctx, lexicons.MarketAward)
	return Summarize(records), err
}

// Guest is a live award together with the state of its heartbeat.
type Guest struct {
	Award
	// Ours is true if this installation requested the guest, or inherited it in a takeover.
	Ours bool `json:"ours"`
	// Heartbeat is the time of the holder's last heartbeat. It is zero if there is none.
	Heartbeat time.Time `json:"heartbeat,omitzero"`
}

// AnnotationLeaveOrphans, if set to "true", allows an AtprotoRepo to be deleted even though it has
// orphans. The orphans stay rented.
const AnnotationLeaveOrphans = "infra.socialweb.computer/leave-orphans"

// Abandoned reports whether all installations have stopped sending heartbeats for the guest. The
// host will eventually delete such a guest.
func (g Guest) Abandoned(now time.Time) bool { return !g.Ours && now.Sub(g.Heartbeat) > staleAfter }

// responsible reports whether this installation sends the heartbeat for an award.
func (a Account) responsible(award Award, claim v1alpha1.ExecutorClaim) bool {
	takenOver, err := time.Parse(time.RFC3339, claim.TakenOverAt)
	return a.Is(award.Holder) || a.Is(claim.Holder) && err == nil && !award.CreatedAt.After(takenOver)
}

// Guests lists the account's live awards, oldest first.
func (a Account) Guests(ctx context.Context) ([]Guest, error) {
	claim, _, err := a.readClaim(ctx)
	if err != nil {
		return nil, err
	}
	awards, err := a.awards(ctx)
	if err != nil {
		return nil, err
	}
	heartbeats, err := a.Records.List(ctx, lexicons.MarketRequester)
	if err != nil {
		return nil, err
	}
	guests := []Guest{}
	for _, award := range awards {
		if !award.Live() {
			continue
		}
		guest := Guest{Award: award, Ours: a.responsible(award, claim)}
		if record := heartbeats[award.Holder]; record != nil {
			refreshed, _ := record.Value["refreshedAt"].(string)
			guest.Heartbeat, _ = time.Parse(time.RFC3339, refreshed) // An invalid heartbeat counts as none.
		}
		guests = append(guests, guest)
	}
	return guests, nil
}

// Manager returns the unfinished ComputeContract that is responsible for an award, or nil.
func Manager(contracts []v1alpha1.ComputeContract, rkey string) *v1alpha1.ComputeContract {
	for i := range contracts {
		if c := &contracts[i]; !c.Status.Phase.Finished() && c.Status.Attempt != nil && KeyOf(c.Status.Attempt) == rkey {
			return c
		}
	}
	return nil
}

// orphan returns the award with the given key, and the award's CID. The award must be live, and
// this installation must be responsible for it.
func (a Account) orphan(ctx context.Context, rkey string) (*socialweb.MarketAward, string, error) {
	const remedy = "run `kubectl infra orphans` to list the orphans"
	if _, err := syntax.ParseRecordKey(rkey); err != nil {
		return nil, "", apierrors.NewBadRequest(fmt.Sprintf("award %.100q is not a record key: %s", rkey, remedy))
	}
	record, err := a.Records.Get(ctx, AwardKey(rkey))
	if err != nil {
		return nil, "", err
	}
	if record == nil {
		return nil, "", Refuse("account %s has no award %q: %s", a.DID, rkey, remedy)
	}
	value, err := market.Decode[socialweb.MarketAward](lexicons.MarketAward, record)
	if err != nil || !summarize(rkey, value).Live() {
		return nil, "", Refuse("award %q is released or invalid: %s", rkey, remedy)
	}
	claim, _, err := a.readClaim(ctx)
	if err == nil && !a.responsible(summarize(rkey, value), claim) {
		err = Refuse("award %q belongs to another installation: if that installation is gone, run `kubectl infra takeover` first", rkey)
	}
	return value, record.CID, err
}

// Release releases an orphan, which ends its guest. The caller checks that no ComputeContract
// manages the award.
func (a Account) Release(ctx context.Context, rkey, reason string, now time.Time) error {
	award, cid, err := a.orphan(ctx, rkey)
	if err != nil {
		return err
	}
	award.Release = &socialweb.MarketAward_Release{At: now.UTC().Format(time.RFC3339), Reason: &reason, Outcome: new(OutcomeEnded)}
	if award.Subject != nil && award.Subject.Record != nil {
		// The user may have requested the contract again, and that request may be on hold because
		// of this orphan. Releasing the orphan must not cause the request to rent a new guest. So
		// set the award's revision to the current time. The outcome "ended" then also applies to
		// the new request.
		award.Subject.Rev = new(syntax.NewTIDFromTime(now, 0).String())
	}
	_, err = market.Put(ctx, a.Records, a.DID, AwardKey(rkey), award, cid)
	return err
}

// AwardLost reports whether the repository has lost the award of any running guest in contracts.
// Awards are not deleted while their guests run, so a missing award indicates that the repository
// was rolled back. An award also counts as lost if its subject differs from the contract's subject;
// see [RewrittenRev].
func (a Account) AwardLost(ctx context.Context, contracts []v1alpha1.ComputeContract) (bool, error) {
	for i := range contracts {
		status := &contracts[i].Status
		if !rents(&contracts[i]) || status.Attempt.DID != a.DID {
			continue
		}
		record, err := a.Records.Get(ctx, AwardKey(KeyOf(status.Attempt)))
		if err != nil || record == nil {
			return err == nil, err
		}
		// During an adoption, the award gets its new subject before the ComputeContract's status
		// has a receipt. A mismatch at that stage is not a rollback, so compare the subjects only
		// if the status has a receipt.
		if status.Receipt != nil && status.Attempt.Subject != nil && !ptr.Equal(SubjectIn(record), status.Attempt.Subject) {
			return true, nil
		}
	}
	return false, nil
}

// Unwitnessed reports whether a rollback of the deployment's record could go unnoticed. A rollback
// is normally detected because it also removes a guest's award. Unwitnessed returns true if there
// are unreleased guests and a rollback would leave all their awards in place. See [Witnesses].
func Unwitnessed(contracts []v1alpha1.ComputeContract, record string, requestedSince map[string]string) bool {
	guests := false
	for i := range contracts {
		if c := &contracts[i]; rents(c) && !c.Spec.Release {
			if Witnesses(c.Status.Attempt.Subject, record, requestedSince) {
				return false
			}
			guests = true
		}
	}
	return guests
}

// rents reports whether a contract has a guest that may contain data. An adopted guest counts even if
// the requester has not logged in to it yet.
func rents(c *v1alpha1.ComputeContract) bool { return compute.MayHaveRun(c) && compute.AttemptOpen(c) }

// Refuse returns a 409 error for a recovery request that the current state does not allow.
func Refuse(format string, args ...any) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusConflict, Reason: metav1.StatusReasonConflict, Message: fmt.Sprintf(format, args...),
	}}
}
