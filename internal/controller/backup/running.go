package backup

import (
	"context"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// workers limits the tasks of one workspace. Routine tasks may use only half of them, so that a
	// restore or a release does not wait for scheduled backups.
	workers = 32
	// After a restart or a sleep, all backups are due at once. Only maxStarting routine tasks of a
	// workspace start within startingPeriod, unless earlier ones end. A slow guest therefore delays the
	// other guests by at most that period.
	maxStarting    = 4
	startingPeriod = 30 * time.Second
)

// running tracks the reconciles in progress. Its zero value is ready to use.
type running struct {
	mu      sync.Mutex // guards the maps, and the fields of each run
	runs    map[Key]*run
	waiting map[Key]bool
}

// A run is one reconcile in progress.
type run struct {
	cancel context.CancelCauseFunc
	// instruction is zero until the reconcile has read the contract.
	instruction instruction
	// repository is set while the run holds that repository's lock.
	repository string
	// routineSince is set while the run does a routine task.
	routineSince time.Time
	// spool is the number of bytes that the run has reserved at the host with this DID.
	spool int64
	host  string
}

func (r *running) begin(k Key, cancel context.CancelCauseFunc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.runs == nil {
		r.runs, r.waiting = map[Key]*run{}, map[Key]bool{}
	}
	r.runs[k] = &run{cancel: cancel}
	delete(r.waiting, k)
}

// follow records the instruction that a run carries out.
func (r *running) follow(k Key, in instruction) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.runs[k].instruction = in
}

// end ends a run, and returns the contracts that may have waited for it.
func (r *running) end(k Key) (waiting []Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if own := r.runs[k]; own.repository != "" || !own.routineSince.IsZero() {
		for other := range r.waiting {
			if other != k && other.Workspace == k.Workspace {
				waiting = append(waiting, other)
				delete(r.waiting, other)
			}
		}
	}
	delete(r.runs, k)
	return waiting
}

// lock gives the run a repository until the run ends. It returns errWaiting if another run has it.
func (r *running) lock(k Key, repository string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for other, run := range r.runs {
		if other != k && other.Workspace == k.Workspace && run.repository == repository {
			r.waiting[k] = true
			return errWaiting
		}
	}
	r.runs[k].repository = repository
	return nil
}

// admit lets the run begin a routine task. It returns errWaiting if the workspace has too many.
func (r *running) admit(k Key, now time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	routine, starting := 0, 0
	for other, run := range r.runs {
		if other.Workspace == k.Workspace && !run.routineSince.IsZero() {
			routine++
			if remaining(run.routineSince, startingPeriod, now) > 0 {
				starting++
			}
		}
	}
	if routine >= workers/2 || starting >= maxStarting {
		r.waiting[k] = true
		return errWaiting
	}
	r.runs[k].routineSince = now
	return nil
}

// interrupt cancels a contract's run unless the run already carries out the contract's instruction.
// The contract is nil if it was deleted.
func (r *running) interrupt(k Key, c *v1alpha1.ComputeContract) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if run := r.runs[k]; run != nil && (c == nil || run.instruction != instructionOf(c)) {
		run.cancel(errInterrupted)
	}
}
