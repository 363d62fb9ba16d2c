package requester

import (
	"cmp"
	"context"
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// After the store is restored from a backup, a ComputeContract's status can be older than its
// published awards. The requester does not guess what happened after the backup. It ends the
// contract without releasing anything. A running guest then becomes an orphan, which can be
// adopted.

// Divergence describes why a ComputeContract cannot continue.
type Divergence struct {
	// Reason is the reason of the condition Diverged.
	Reason string
	// Message explains the divergence. It may be published.
	Message string
}

func unknownGuest(what string) *Divergence {
	return &Divergence{v1alpha1.ReasonUnknownGuest, what + "; `kubectl infra orphans` lists any guest that still runs"}
}

// keyUID returns the UID that is the prefix of the record keys of a contract's awards.
func keyUID(c *v1alpha1.ComputeContract) types.UID {
	return cmp.Or(types.UID(c.Status.AuthorityID), c.UID)
}

// diverge ends the contract and leaves its award as it is.
func (d *decider) diverge() {
	d.setCondition(v1alpha1.ConditionDiverged, metav1.ConditionTrue, d.Diverged.Reason, d.Diverged.Message)
	d.end(v1alpha1.ComputeFailed, d.Diverged.Message)
}

// compareAward handles an existing award that differs from the wanted record. It returns either the
// record to write or a divergence. Both are nil if nothing needs to be written. An award is never
// overwritten if it contains a release or belongs to another installation.
func compareAward(ctx context.Context, own market.Own, c *v1alpha1.ComputeContract, want *Record) (*Record, *Divergence, error) {
	a := c.Status.Attempt
	current, err := own.Get(ctx, recovery.AwardKey(recovery.KeyOf(a)))
	if err != nil || current == nil {
		return want, nil, err
	}
	award, err := market.Decode[socialweb.MarketAward](lexicons.MarketAward, current)
	if err != nil {
		return want, nil, nil //nolint:nilerr // An invalid record is not an award.
	}
	ourBid := award.Bid == nil || market.Same(award.Bid, refOf(a.Bid))
	switch {
	case award.Release != nil:
		if compute.ReleaseRequested(c) || a.ClosedAt != nil && ourBid && (award.Release.Outcome == nil || compute.MayHaveRun(c)) {
			return nil, nil, nil
		}
		return nil, unknownGuest("the award was released without this store's knowledge"), nil
	case award.Holder != a.Holder:
		return nil, unknownGuest("another installation holds the award"), nil
	case (!compute.Adopted(c) || compute.Undeleting(c)) && award.Subject != nil && a.Subject != nil && !recovery.SameSubject(recovery.SubjectIn(current), a.Subject):
		// The award's subject differs from the subject in the status. Only an adoption changes an
		// award's subject, so the guest may now belong to another deployment.
		return nil, unknownGuest("the guest was adopted without this store's knowledge"), nil
	case ourBid || compute.MayHaveRun(c):
		return want, nil, nil
	case !compute.ReleaseRequested(c):
		return nil, unknownGuest("the repository contains an award that this store does not know"), nil
	case a.ClosedAt == nil:
		return nil, nil, nil // The attempt is about to be closed.
	}
	award.Release = awardOf(c).Release // The release applies to whichever bid was taken.
	released, err := record(lexicons.MarketAward, want.Key.RKey, award)
	return &released, nil, err
}

// prepareAward runs the required checks before an award is created, and returns the award to write.
// The last argument is true if an earlier reconcile decided on the award. In that case, the award
// may already have been written once, and a rollback of the repository may have lost it.
func (r *contractReconciler) prepareAward(ctx context.Context, k Key, own market.Own, c *v1alpha1.ComputeContract, want *Record, earlier bool) (*Record, *Divergence, error) {
	a := c.Status.Attempt
	if compute.MayHaveRun(c) {
		if _, err := r.API.Evidence(ctx, k.Workspace, a.Repo, recovery.Query{Sync: true}); err != nil {
			return nil, nil, err
		}
		if err := restoreRFP(ctx, own, c); err != nil {
			return nil, nil, err
		}
		return want, nil, r.refreshHeartbeat(ctx, own, k.Workspace, a, true)
	}
	diverged, err := r.checkAttempt(ctx, k, c, a, recovery.Query{Claim: recovery.NeedsClaim(a.Subject, a.DID), Sync: earlier})
	if err != nil {
		return nil, nil, err
	}
	if diverged == nil {
		return want, nil, r.refreshHeartbeat(ctx, own, k.Workspace, a, true)
	}
	award := awardOf(c) // Close the rfp, so that bidders free their capacity.
	award.Release = &socialweb.MarketAward_Release{At: stamp(metav1.NewTime(r.Clock.Now()))}
	closed, err := record(lexicons.MarketAward, want.Key.RKey, award)
	return &closed, diverged, err
}

// markRewrite applies if the award of a running guest is missing or was changed. It sets a revision
// in the award's subject (see [recovery.RewrittenRev]). It returns the updated award and the
// revision. In all other cases, markRewrite returns the given record unchanged. A different power
// request alone does not count as a change.
func (r *contractReconciler) markRewrite(ctx context.Context, k Key, own market.Own, c *v1alpha1.ComputeContract, want *Record) (*Record, string, error) {
	a := c.Status.Attempt
	if c.Status.Receipt == nil || a.ClosedAt != nil || a.Subject == nil || a.Subject.Rev == "" {
		return want, "", nil
	}
	current, err := own.Get(ctx, want.Key)
	if err == nil && current != nil && onlyPowerDiffers(current, c) {
		return want, "", nil
	}
	if err == nil && current != nil { // prepareAward has done this for a missing award.
		_, err = r.API.Evidence(ctx, k.Workspace, a.Repo, recovery.Query{Sync: true})
	}
	if err != nil {
		return nil, "", err
	}
	rev := recovery.RewrittenRev(a.Subject.Rev)
	if subject := recovery.SubjectIn(current); recovery.SameSubject(subject, a.Subject) {
		rev = max(rev, subject.Rev)
	}
	award := awardOf(c)
	award.Subject.Rev = &rev
	marked, err := record(lexicons.MarketAward, want.Key.RKey, award)
	return &marked, rev, err
}

// restoreRFP writes the rfp of a running guest again if the rfp was lost, because adopting the
// guest would require the rfp.
func restoreRFP(ctx context.Context, own market.Own, c *v1alpha1.ComputeContract) error {
	a := c.Status.Attempt
	rfp, err := record(lexicons.MarketRFP, recovery.KeyOf(a), recovery.RequestOf(c, a))
	if err != nil || rfp.CID != a.RFP.CID {
		return err
	}
	if err := own.Put(ctx, rfp.Key, rfp.Value, ""); !apierrors.IsConflict(err) {
		return err
	}
	return nil
}

// checkAttempt returns the reason why the given attempt must not get a guest, or nil if it may get
// one.
func (r *contractReconciler) checkAttempt(ctx context.Context, k Key, c *v1alpha1.ComputeContract, a *v1alpha1.ContractAttempt, query recovery.Query) (*Divergence, error) {
	subject := ptr.Deref(a.Subject, v1alpha1.AwardSubject{})
	query.UID, query.Record, query.Contract = keyUID(c), subject.Record, subject.Contract
	evidence, err := r.API.Evidence(ctx, k.Workspace, a.Repo, query)
	if err != nil {
		return nil, err
	}
	var contracts []v1alpha1.ComputeContract
	if slices.ContainsFunc(evidence.Awards, recovery.Award.Live) {
		// A live award may belong to this contract's predecessor, so list the contracts to find the
		// award's owner. Then read the awards again, because a contract may have released its award
		// and finished since the first read. The outdated copy of that award would look like an
		// unknown guest.
		if contracts, err = r.API.Contracts(ctx, k.Workspace); err != nil {
			return nil, err
		}
		if evidence, err = r.API.Evidence(ctx, k.Workspace, a.Repo, query); err != nil {
			return nil, err
		}
	}
	if evidence.OtherExecutor {
		return &Divergence{v1alpha1.ReasonOtherExecutor, "another installation has become the account's executor"}, nil
	}
	for _, award := range evidence.Awards {
		uid, number := recovery.ParseKey(award.Key)
		switch {
		case award.Key == recovery.KeyOf(a) || award.Bidder == "":
		case uid == c.UID && number >= int(a.Number):
			return unknownGuest("the repository shows that this ComputeContract has already been awarded"), nil
		case uid == c.UID || !award.For(subject.Record, subject.Contract):
		case award.Live() && recovery.Manager(contracts, award.Key) == nil,
			!compute.Undeleting(c) && award.Outcome != "" && award.Holder != a.Holder && recovery.NeedsClaim(a.Subject, a.DID) && award.Subject.Rev >= subject.Rev:
			return unknownGuest("the contract has an award that this store does not know"), nil
		}
	}
	return r.checkEarlier(ctx, k, c, a, evidence.Awards)
}

// decideChecked computes the contract's next status. If the repository shows that the current
// status is outdated, decideChecked ends the contract instead.
func (r *contractReconciler) decideChecked(ctx context.Context, k Key, s *Observed) (Decision, error) {
	next, err := r.decide(ctx, s)
	if err != nil || s.Diverged != nil {
		return next, err
	}
	if s.Diverged, err = r.checkTransition(ctx, k, s, next.Status); s.Diverged != nil {
		next = Decide(r.rules(), s)
	}
	return next, err
}

// checkTransition returns the reason why the next status must not be written, or nil if it may be
// written.
func (r *contractReconciler) checkTransition(ctx context.Context, k Key, s *Observed, next *v1alpha1.ComputeContractStatus) (*Divergence, error) {
	c, last := s.Contract, s.Contract.Status.Attempt
	if next == nil || next.Attempt == nil {
		return nil, nil
	}
	a := next.Attempt
	if last == nil || a.Number != last.Number {
		// If the contract was just created, do not check that this installation is the executor.
		// The deployment controller made that check just before it created the contract.
		claim := recovery.NeedsClaim(a.Subject, a.DID) && s.Now.Sub(c.CreationTimestamp.Time) > bidWindow
		diverged, _ := r.checkAttempt(ctx, k, c, a, recovery.Query{Claim: claim}) // prepareAward repeats the check and reports errors.
		return diverged, nil
	}
	givesUp := last.ClosedAt == nil && a.ClosedAt != nil && a.Bid != nil && a.Outcome == ""
	// A missing receipt normally proves that the guest was never reachable. The exception is when
	// the bid is missing too, because the bidder's PDS may then have lost both records.
	neverReachable := s.ReceiptRead && !s.Withdrawn && (s.Receipt == nil || len(s.Receipt.Value.SshHostKeys) == 0)
	if !givesUp || neverReachable {
		return nil, nil
	}
	// According to the status, the guest has never been used. However, the award may be older than
	// the server's last start. In that case, the store may since have been restored from a backup.
	// The status could then be outdated, and the guest could contain data.
	evidence, err := r.API.Evidence(ctx, k.Workspace, a.Repo, recovery.Query{UID: keyUID(c)})
	if err != nil || !slices.Contains(evidence.Preexisting, recovery.KeyOf(a)) {
		return nil, err
	}
	return unknownGuest("the guest cannot be reached, and may have been used before the server was restarted"), nil
}

// awaitAdopted accepts the receipt of an adopted guest. It waits without a timeout, because the
// guest contains data.
func (d *decider) awaitAdopted() {
	why := "waiting for the receipt of the adopted guest"
	d.reportAdoptedLogin()
	switch r := d.Receipt; {
	case r == nil || !d.ours(r) || d.InvalidReceipt:
	case market.IsFinal(r.Value.State): // The outcome is not Failed, which could trigger a replacement.
		d.status.Phase = v1alpha1.ComputeReleasing
		d.close(v1alpha1.ReasonFailed, "the guest had already ended"+reasonOf(r.Value.Reason), v1alpha1.ComputeReleased)
		return
	case d.LoginErr != nil:
		why = "waiting to log in to the adopted guest: " + describeGuestError(d.LoginErr)
	case r.Value.State == market.ReceiptHeld:
		if why = d.accept(r); why == "" {
			return
		}
	}
	d.setProgress(v1alpha1.ReasonAwarded, why)
	d.retryGuest()
}

// reportAdoptedLogin treats a login that gets no answer as a failed probe, because the prober watches
// only accepted guests. The deployment controller can then replace a guest whose host has died. Any other
// result ends the outage.
func (d *decider) reportAdoptedLogin() {
	if !errors.Is(d.LoginErr, client.ErrUnreachable) || errors.Is(d.LoginErr, pdsnet.ErrAddressRefused) || expectedDown(d.status) {
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionGuestReachable)
		return
	}
	d.Failure = &Failure{Last: d.Now}
	d.setCondition(v1alpha1.ConditionGuestReachable, metav1.ConditionFalse, v1alpha1.ReasonGuestUnreachable,
		"the adopted guest does not answer SSH; check the guest, its host and the requester's network")
}
