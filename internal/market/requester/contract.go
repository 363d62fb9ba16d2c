package requester

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/reconcile"
)

// contractReconciler takes one ComputeContract from the rfp to the release of its guest.
type contractReconciler struct{ *Environment }

// passes bounds how often a contract is looked at in one go.
const passes = 16

// Reconcile a contract until nothing more follows of what is there, or an account.
func (r *contractReconciler) Reconcile(ctx context.Context, k Key) (requeueAt time.Time, err error) {
	c, err := r.API.Contract(ctx, k)
	if reconcile.IsGone(err) {
		r.Follow(k, "", nil)
		return time.Time{}, nil
	}
	if err != nil {
		return time.Time{}, err
	}
	records := &standing{}
	var observed *Observed
	var answer *guest.Status
	for range passes {
		if c.Status.Phase.Finished() {
			r.Follow(k, "", nil)
			return time.Time{}, nil
		}
		notified := r.follow(k, c)
		if err := r.write(ctx, k, c, records); err != nil {
			return time.Time{}, r.writeFailed(ctx, k, c, err)
		}
		// What others say is looked at after each write that they may have answered. Nobody has
		// answered a record that is new, and who does wakes us.
		if observed == nil || records.wrote && (records.replaced || !notified) {
			if observed, err = r.look(ctx, c); err != nil {
				return time.Time{}, err
			}
		}
		observed.Contract, observed.Now = c, r.Clock.Now()
		observed.Late, observed.Diverged = records.wrote && c.Status.Attempt.ClosedAt == nil, records.diverged
		observed.Guest, observed.GuestErr, observed.AwardRev = answer, nil, records.awardRev
		r.observeHealth(k, observed)
		next, err := r.decideChecked(ctx, k, observed)
		if err != nil {
			return time.Time{}, err
		}
		answer = nil // it is told once
		if next.Status == nil && next.Ask {
			observed.Guest, observed.GuestErr = r.Guests.Ask(ctx, k, c)
			if ctx.Err() != nil {
				return time.Time{}, ctx.Err()
			}
			answer = observed.Guest
			next = Decide(r.Rules, observed)
		}
		if next.Status == nil {
			return next.Again, nil
		}
		was := c
		c = c.DeepCopy()
		c.Status = *next.Status
		c, err = r.API.UpdateStatus(ctx, c)
		if apierrors.IsInvalid(err) && acceptsReceipt(was, next.Status) {
			klog.FromContext(ctx).Info("The API server rejected the contents of a receipt", "err", err)
			c, observed.InvalidReceipt = was, true
			continue
		}
		observed.InvalidReceipt = false // it does not apply to the next attempt
		if err != nil {
			return time.Time{}, err
		}
		observePhase(was.Status.Phase, c.Status.Phase)
		if a := c.Status.Attempt; a != nil && (observed.Diverged != nil || adopted(c) && was.Status.Phase != c.Status.Phase) {
			r.Wake(Key{Workspace: k.Workspace, Repo: a.Repo}) // The set of orphans has changed.
		}
		tell(reconcile.RecorderFor(k.Workspace, r.Recorder), klog.FromContext(ctx), was, c)
	}
	return r.Clock.Now(), nil
}
