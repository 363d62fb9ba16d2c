package requester

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// orphanReceiptEvery is the minimum time between two reads of an orphan's receipt.
const orphanReceiptEvery = time.Hour

// maxDescribedOrphans limits the orphans that the condition Orphans identifies.
const maxDescribedOrphans = 3

// orphanCensus describes the orphans that the last reconcile of an account found.
type orphanCensus struct {
	// shared is true if another installation, which may have been lost, has rented a guest.
	shared bool
	// checked maps each orphan's key to the time at which its receipt was last read.
	checked map[string]time.Time
	// abandoned counts other installations' guests whose heartbeat is stale.
	abandoned int
	// descriptions identifies the oldest orphans for their owner.
	descriptions []string
}

// keepOrphans sends heartbeats for the live awards that have no ComputeContract, and reports their
// guests as orphans. It releases an orphan only when the bidder's receipt shows that the guest no
// longer exists.
func (a *accountPass) keepOrphans(ctx context.Context, k Key) error {
	account := recovery.Account{Records: a.own, DID: a.DID, Holder: a.Holder}
	var guests []recovery.Guest
	if slices.ContainsFunc(recovery.Summarize(a.awards), recovery.Award.Live) {
		// List the awards again, to exclude those that were released while the contracts were being
		// read.
		var err error
		if guests, err = account.Guests(ctx); err != nil {
			return err
		}
	}
	previous, census := a.census(k), orphanCensus{checked: map[string]time.Time{}}
	holders := sets.New[string]()
	var errs []error
	for _, guest := range guests {
		census.shared = census.shared || a.awards[guest.Key] != nil && !guest.Ours
		if a.awards[guest.Key] == nil || !guest.Ours && !guest.Abandoned(a.now) {
			continue
		}
		if !guest.Ours {
			census.abandoned++
			continue
		}
		if len(census.descriptions) < maxDescribedOrphans {
			census.descriptions = append(census.descriptions, describeOrphan(guest.Award))
		}
		checked, known := previous.checked[guest.Key]
		if awake.Elapsed(checked, a.now) >= orphanReceiptEvery {
			if checked = a.now; a.guestEnded(ctx, guest.Award) {
				// Keep this orphan in the Orphans condition until the next reconcile removes it.
				// The removal changes the condition. If a deployment is on hold, that change lets
				// the deployment resume.
				census.checked[guest.Key] = time.Time{}
				if err := account.Release(ctx, guest.Key, "the bidder reports that the guest has ended", a.now); err != nil {
					errs = append(errs, err)
				} else {
					a.Enqueue(k)
				}
				continue
			}
		}
		if !known {
			klog.FromContext(ctx).Info("Keeping a guest that has no ComputeContract; run `kubectl infra orphans`", "award", guest.Key, "bidder", guest.Bidder)
		}
		census.checked[guest.Key] = checked
		holders.Insert(guest.Holder)
	}
	for _, holder := range sets.List(holders) {
		errs = append(errs, a.refreshHeartbeat(ctx, a.own, k.Workspace, &v1alpha1.ContractAttempt{Repo: k.Repo, DID: a.DID, Holder: holder}, false))
	}
	a.setCensus(k, census)
	return errors.Join(append(errs, a.API.SetOrphansCondition(ctx, k.Workspace, k.Repo, census.condition(a.now)))...)
}

// describeOrphan identifies a guest. The award of a private deployment contains no name.
func describeOrphan(award recovery.Award) string {
	name := "a private guest"
	if s := award.Subject; s != nil && s.Record != "" {
		_, key := market.SplitURI(s.Record)
		name = key.RKey + "/" + s.Contract
	}
	text := fmt.Sprintf("%s (award %s at %s, rented at %s)", name, award.Key, award.Bidder, award.CreatedAt.UTC().Format(time.RFC3339))
	return printable.Excerpt(text, 250)
}

// guestEnded reports whether an award has a final receipt. A missing receipt proves nothing.
func (a *accountPass) guestEnded(ctx context.Context, award recovery.Award) bool {
	rfp := market.URI(a.DID, atproto.Key{Collection: lexicons.MarketRFP, RKey: award.Key})
	receipt, err := a.Remote.Read(ctx, award.Bidder, atproto.Key{Collection: lexicons.MarketReceipt, RKey: market.BidKey(rfp)})
	if err != nil || receipt == nil {
		return false
	}
	state, _ := receipt.Value["state"].(string)
	return market.IsFinal(state)
}

// condition returns the AtprotoRepo's Orphans condition, or nil if there is nothing to report.
func (c orphanCensus) condition(now time.Time) *metav1.Condition {
	out := &metav1.Condition{Type: v1alpha1.ConditionOrphans, Status: metav1.ConditionTrue, LastTransitionTime: metav1.NewTime(now).Rfc3339Copy()}
	var messages []string
	if c.abandoned > 0 {
		out.Reason = v1alpha1.ReasonHeartbeatStale
		messages = append(messages, fmt.Sprintf("%d guest(s) of another installation have no heartbeat and will be deleted by their hosts; run `kubectl infra takeover` to keep them", c.abandoned))
	}
	if len(c.checked) > 0 {
		out.Reason = v1alpha1.ReasonUnknownGuest
		messages = append(messages, fmt.Sprintf("%d guest(s) run without a ComputeContract, including %s; run `kubectl infra orphans`, then adopt or release them",
			len(c.checked), strings.Join(c.descriptions, " and ")))
	}
	if len(messages) == 0 && c.shared {
		out.Status, out.Reason = metav1.ConditionFalse, "OtherInstallation"
		messages = append(messages, "another installation has rented guests; if it was lost, run `kubectl infra recover`")
	}
	if len(messages) == 0 {
		return nil
	}
	out.Message = strings.Join(messages, ". ")
	return out
}

func (r *accountReconciler) census(k Key) orphanCensus {
	stored, _ := r.censuses.Load(k)
	census, _ := stored.(orphanCensus)
	return census
}

// setCensus updates the metrics. The queue never reconciles one key twice at the same time.
func (r *accountReconciler) setCensus(k Key, census orphanCensus) {
	previous := r.census(k)
	orphanedGuests.Add(float64(len(census.checked) - len(previous.checked)))
	abandonedGuests.Add(float64(census.abandoned - previous.abandoned))
	if len(census.checked)+census.abandoned == 0 {
		r.censuses.Delete(k)
	} else {
		r.censuses.Store(k, census)
	}
}

// NeedsAudit reports whether the account's records may have stopped matching the contracts after a
// change to the AtprotoRepo. It returns true after a takeover, an outage or a rollback. If the
// account has orphans, it also returns true after every commit.
func NeedsAudit(old, repo *v1alpha1.AtprotoRepo) bool {
	reachable := func(r *v1alpha1.AtprotoRepo) bool {
		return meta.IsStatusConditionTrue(r.Status.Conditions, v1alpha1.ConditionReachable)
	}
	return !ptr.Equal(old.Status.Executor, repo.Status.Executor) || reachable(old) != reachable(repo) || old.UID != repo.UID ||
		old.Status.Rev != repo.Status.Rev && meta.IsStatusConditionTrue(repo.Status.Conditions, v1alpha1.ConditionOrphans)
}
