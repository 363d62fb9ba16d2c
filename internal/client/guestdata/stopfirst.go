package guestdata

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// hostFullAfter is how long a move waits for a late bid before it assumes that the host is full.
const hostFullAfter = 30 * time.Second

const stopFirstRisks = "the old guest ends after its final backup has been read back, so the service is down until the new guest has booted " +
	"and run data.prepare, and another tenant can take the free slot"

// A steering passes the options StopFirst and Force to a move. Each instruction names one replacement,
// so it cannot affect a later move.
type steering struct {
	*client.DataOptions
	// instructed is the replacement that has received the instructions.
	instructed types.UID
	// fullSince is when the replacement was first seen without a bid.
	fullSince time.Time
}

// steer returns the given progress, unless the lack of a slot describes the move better.
func (s *steering) steer(ctx context.Context, e *client.Entry, p *client.GuestPair, progress client.Progress) (client.Progress, error) {
	if p.Next == nil || !p.Running() || !compute.DeclaresData(p.Current) {
		return progress, nil
	}
	helps := compute.MayFreeSlot(p.Current, p.Next)
	requested := s.StopFirst || compute.StopFirstRequested(p.Current, p.Next)
	switch {
	case helps && !requested:
		progress = s.offer(p)
	case helps && e.At(v1alpha1.StepBidding): // The controller has not seen the instruction yet.
		progress = client.Progress{Step: fault.Steps[v1alpha1.StepBackingUp]}
	case requested && !helps && e.Status.Cause == v1alpha1.ReasonNoBid:
		return client.Blocked("the old guest is kept, because its end would not make room for the new one: " + e.Status.Message), nil
	}
	if s.instructed == p.Next.UID || compute.Departing(p.Next) {
		return progress, nil
	}
	for key, wanted := range map[string]bool{v1alpha1.AnnotationStopFirst: s.StopFirst, v1alpha1.AnnotationForceMove: s.Force} {
		if !wanted {
			continue
		}
		if err := s.Instruct(ctx, p.Current, key, string(p.Next.UID)); err != nil {
			return progress, err
		}
	}
	s.instructed = p.Next.UID
	return progress, nil
}

// offer describes a move whose host seems to be full. After a while, it asks whether to end the old guest first.
func (s *steering) offer(p *client.GuestPair) client.Progress {
	obstacle := fmt.Sprintf("no host has room for a second guest; if the host is full or the old guest holds a port, run `kubectl infra move %s --stop-first`", p.Args())
	s.fullSince = cmp.Or(s.fullSince, time.Now())
	if time.Since(s.fullSince) < hostFullAfter {
		return client.Progress{Obstacle: obstacle}
	}
	ask := s.Ask
	s.Ask = nil
	if ask == nil || !ask("The host seems to have no room for a second guest. If you continue, "+stopFirstRisks+".") {
		return client.Blocked(obstacle)
	}
	s.StopFirst, s.instructed = true, ""
	return client.Progress{Step: fault.Steps[v1alpha1.StepBackingUp]}
}

// checkStopFirst refuses the option StopFirst if the guest could not return, and otherwise warns of its risks.
func checkStopFirst(p *client.GuestPair, o *client.DataOptions) error {
	if !o.StopFirst || !p.Running() {
		return nil
	}
	if err := p.RequireData(); err != nil {
		return err
	}
	if compute.Notice(p.Current) != nil {
		return fmt.Errorf("--stop-first: the host has announced the end of %s and may not start another guest, so nothing was changed: "+
			"run kubectl infra move %s --to HOST", p, p.Args())
	}
	o.Warn("if the host has no room for both guests, " + stopFirstRisks)
	return nil
}

// ContinueMove applies the options StopFirst and Force to the move that an earlier edit has started.
func ContinueMove(ctx context.Context, c *client.Client, g client.DeclaredGuest, o *client.DataOptions) (*client.DataResult, error) {
	p, err := o.Contracts.DeclaredPair(ctx, g)
	if err != nil {
		return nil, err
	}
	if !moveIsDue(p) {
		return nil, fmt.Errorf("no move of %s is in progress: edit the contract first, or specify --to HOST", g)
	}
	if err := requireReplace(p); err != nil {
		return nil, err
	}
	if err := checkStopFirst(p, o); err != nil {
		return nil, err
	}
	if err := confirmReplacement(ctx, o, p, "This replaces the guest of %s.", g); err != nil {
		return nil, err
	}
	result := &client.DataResult{Deployment: g.Deployment, Changed: true}
	return result, awaitReplacement(ctx, c, p, result, o, func(ctx context.Context, e *client.Entry) (client.Progress, error) {
		if e.TookOver() && e.Request().UID == p.Current.UID {
			return client.Progress{}, errReverted
		}
		return client.UntilReplaced(ctx, e)
	})
}

func moveIsDue(p *client.GuestPair) bool {
	if !p.Running() || p.Spec == nil {
		return false
	}
	_, fields := reverted(p)
	return p.Next != nil || len(fields) > 0
}

// returnToPrevious aborts a move whose old guest has ended first. It requests such a guest again, with
// the data of its last backup.
func returnToPrevious(ctx context.Context, c *client.Client, p *client.GuestPair, o *client.DataOptions) (*client.DataResult, error) {
	previous := p.Remembered().Previous
	edited := p.Spec.DeepCopy()
	fields := slices.Concat(revertHosts(edited, previous), revertGuest(edited, previous))
	if edited.Data.From != previous.Backup { // Otherwise an earlier command has started this abort.
		edited.Data.From, edited.Data.RestoreToken = previous.Backup, rand.Text()
	}
	private := privateScripts(p, edited, previous.ScriptsPublished)
	if err := o.ConfirmChange(ctx, "The old guest of %s has ended. This ends the new guest, whose writes are lost, and requests one like the old guest with backup %s.%s",
		p, view.ShortID(previous.Backup), unpublishes(p, private)); err != nil {
		return nil, err
	}
	result, err := c.RevertContract(ctx, p.DeclaredGuest, edited, private, o)
	if err != nil {
		return nil, err
	}
	warnReverted(o, p, result, fields)
	o.StopFirst = true
	return result, awaitReplacement(ctx, c, p, result, o, untilRestored(edited.Data))
}
