package backup

import (
	"context"
	"errors"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// predecessor describes the guest whose data a new guest takes over. It is zero if there is none.
type predecessor struct {
	// contract is nil if the ComputeContract no longer exists.
	contract *v1alpha1.ComputeContract
	// ended is true if the guest can no longer change its data.
	ended       bool
	finalBackup string
}

// awaitReleases returns errWaiting while another guest of the repository takes the final backup of its
// release. A claim would supersede that guest, and lose its last changes.
func (p *pass) awaitReleases() error {
	for _, other := range p.others() {
		if compute.ReleaseRequested(other) && compute.HasGuest(other) && compute.OwnsData(other) && !compute.Data(other).Finished && !skipsFinalBackup(other) {
			return errWaiting
		}
	}
	return nil
}

// awaitTurn takes the repository's lock for the claim of a new guest, and reads the predecessor. It
// returns errWaiting while another guest still has to take its final backup.
func (p *pass) awaitTurn(ctx context.Context) (predecessor, error) {
	if err := p.awaitReleases(); err != nil {
		return predecessor{}, p.waitForFinalBackup()
	}
	name := p.c.Spec.Backup.Predecessor
	if err := p.lock(); err != nil || name == "" {
		return predecessor{}, err
	}
	c, err := p.API.Contract(ctx, Key{p.key.Workspace, name})
	if framework.IsGone(err) {
		return predecessor{ended: true}, nil
	}
	if err != nil {
		return predecessor{}, err
	}
	data := compute.Data(c)
	switch {
	case !compute.DeclaresData(c) || c.Spec.Backup.Repository != p.c.Spec.Backup.Repository:
		return predecessor{}, nil // A contract must not be able to affect the guest of another repository.
	case compute.Ended(c) || data.Finished:
		return predecessor{contract: c, ended: true, finalBackup: data.FinalBackup}, nil
	case !compute.OwnsData(c):
		return predecessor{}, nil
	case compute.Discarded(c) && data.FinalBackupFailed && p.newFrom() != "":
		if safe := compute.Silent(c) && compute.WritesKept(c); !safe && !compute.MoveForced(c, p.c.UID) {
			p.set(v1alpha1.ConditionRestored, metav1.ConditionFalse, v1alpha1.ReasonStandby,
				"the old guest has no final backup, and may still serve or lose its last changes; to continue anyway, run "+command(p.c, "move", "--force"))
			return predecessor{}, errWaiting
		}
	case c.Spec.DataRole != v1alpha1.DataFenced || data.FinalBackup == "":
		return predecessor{}, p.waitForFinalBackup()
	}
	return predecessor{contract: c, finalBackup: data.FinalBackup}, nil
}

func (p *pass) waitForFinalBackup() error {
	p.set(v1alpha1.ConditionRestored, metav1.ConditionFalse, v1alpha1.ReasonStandby, "the guest waits for the final backup of the guest that it replaces")
	return errWaiting
}

// checkFence asks the predecessor whether the fence of its final backup still holds. If the fence was
// lost, checkFence withdraws that backup, and the predecessor's reconcile takes another one. If the
// predecessor does not answer, its final backup counts. A predecessor that accepts the login can be
// serving, so it must finish the check, which visits all of its files.
func (p *pass) checkFence(ctx context.Context, before predecessor) error {
	c := before.contract
	if c == nil || before.ended || !compute.FenceConfirmed(c) { // The conditions GuestReachable and GuestStopped can be outdated.
		return nil
	}
	var fence string
	guest, err := p.Guests.Open(ctx, c)
	loggedIn := err == nil || errors.As(err, &afterLoginError{})
	if err == nil {
		fence, err = guest.FenceState(ctx)
		_ = guest.Close() // the call has completed
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case isUnreachable(err) && !loggedIn:
		return nil
	case err != nil:
		return problemf(v1alpha1.ReasonRestoreFailed, "cannot confirm that the old guest is still stopped; release ComputeContract %s to continue without it: %v", c.Name, err)
	case fence == compute.Data(c).FenceID:
		return nil
	}
	withdrawn := &pass{Reconciler: p.Reconciler, key: Key{p.key.Workspace, c.Name}, stored: c, c: c.DeepCopy()}
	withdrawn.withdrawFinalBackup()
	if err := withdrawn.save(ctx); err != nil {
		return fmt.Errorf("%w: %w", errInterrupted, err)
	}
	return p.waitForFinalBackup()
}
