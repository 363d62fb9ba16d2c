package lifecycle

import (
	"fmt"
	"net"

	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Some guests cannot work beside the guest that they replace, because the host is full or the ports
// are taken. The old guest then ends first, after its final backup has been read back. One status write
// exchanges the two entries and remembers the old guest, so that an abort can request it again.

// freesSlot reports whether the move proceeds without a new guest, which needs the old guest's slot.
// It stays true if the request times out during a long backup.
func (s step) freesSlot(r *result) bool {
	switch {
	case !compute.StopFirstRequested(r.current, r.replacement) || !compute.MayFreeSlot(r.current, r.replacement):
		return false
	case s.aborting() || s.paused || compute.Departing(r.current):
		return false
	}
	return s.wantsMove(r) && s.Gate.Allowed
}

// stateWithoutHost applies while no host has started the new guest.
func (s step) stateWithoutHost(r *result) moveState {
	switch {
	case compute.StopFirstRequested(r.current, r.replacement) && !s.resumed(r):
		return moveResuming // The slot no longer helps, or is no longer required.
	case compute.MayFreeSlot(r.current, r.replacement):
		return moveHostFull
	}
	return moveWaitingForHost
}

// sharesPorts reports whether the new guest cannot pass its checks because the old guest holds its
// ports. The guests of the local provider share the network of their machine.
// This is the only case in which a move ends the old guest first without a user's instruction.
func (s step) sharesPorts(r *result) bool {
	old, next := r.current, r.replacement
	address := func(cc *v1alpha1.ComputeContract) string {
		host, _, _ := net.SplitHostPort(cc.Status.Endpoint)
		return host
	}
	held := compute.Data(old).ListeningPorts
	taken := len(held) > 0 && sets.New(compute.Data(next).TakenPorts...).HasAll(held...)
	return taken && address(old) == address(next) && len(s.Deployment.checksOf(s.name)) > 0
}

// endsFirst reports whether the old guest of a move ends now, before the new guest works.
func (s step) endsFirst() bool {
	if s.currentEnded() || !s.matches(s.replacementEntry, s.replacement) {
		return false
	}
	r := &result{current: s.current, replacement: s.replacement, replacementEntry: s.replacementEntry, stale: s.stale(s.current)}
	r.replaced = s.replacesOnChange(r)
	return s.moveState(r) == moveEndingFirst
}

// previous returns the next value of status.data[].previous.
func (s step) previous(remembered *v1alpha1.PreviousGuest) *v1alpha1.PreviousGuest {
	switch {
	case s.want != wantRequested || !s.hasData():
		return nil
	case inEffect(s.entry) && s.matches(s.entry, s.current) && s.serves(s.current):
		return nil
	case remembered != nil && !s.wantsStop(): // A later stop does not wait until the new guest works.
		remembered = remembered.DeepCopy()
		remembered.Stopped = false
	}
	return remembered
}

// describeSuccessor reports the rest of a move whose old guest has ended first.
func (s step) describeSuccessor(r *result) {
	if r.data.Previous == nil || r.move != nil {
		return
	}
	ended := "the old guest was ended first (" + s.command("move", "--abort") + " requests it again); "
	switch next := r.current; {
	case next == nil:
		r.move = moveAt(v1alpha1.ReasonRestoring, ended+"waiting for the new guest")
	case next.Status.Receipt == nil:
		r.move = moveAt(v1alpha1.ReasonRestoring, ended+"waiting for the new guest"+progressOf(next))
	case !compute.Claimed(next):
		r.move = moveAt(v1alpha1.ReasonRestoring, ended+"the new guest receives the data"+dataProblem(next, v1alpha1.ConditionRestored))
		r.move.stuck = compute.DataFailure(next.Status.Conditions, v1alpha1.ConditionRestored) != nil
	case s.looksForBackup(*r): // The user has answered a failure.
		r.move = moveAt(v1alpha1.ReasonRestoring, ended+"looking for the backup that data.from names")
	case promotedFailure(next) != "":
		r.move = &moveReport{reason: v1alpha1.ReasonMoveFailed, message: ended + "the new guest failed: " + promotedFailure(next)}
	case r.unmetChecks != nil && compute.Configured(next):
		r.move = moveAt(v1alpha1.ReasonStarting, ended+"waiting for the checks of the new guest: "+r.unmetChecks.Message)
	default:
		r.move = moveAt(v1alpha1.ReasonStarting, ended+"waiting for the user data of the new guest"+dataProblem(next, v1alpha1.ConditionConfigured))
	}
}

// hasDoubtfulData reports whether the user data of a guest has failed after its predecessor had ended first. Its script can have
// damaged the data, but the guest can also have served since a repair, so only the user can choose. An evacuation does not wait.
func (s step) hasDoubtfulData(cc *v1alpha1.ComputeContract) bool {
	failed := compute.Reason(cc, v1alpha1.ConditionConfigured) == v1alpha1.ReasonUserDataFailed
	return failed && s.data.Previous != nil && compute.Notice(cc) == nil && !s.needsRollback(cc)
}

func (s step) blockedByFailedGuest() *moveReport {
	return blockedMove(fmt.Sprintf("the failed user data may have changed the data, so choose the backup for the next guest: set data.from to %.8s, "+
		"which has the last state of the guest that worked, or to a later backup; alternatively, run %s", s.data.Previous.Backup, s.command("move", "--abort")))
}
