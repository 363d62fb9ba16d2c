package backup

import (
	"context"
	"errors"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file follows a guest that must continue after its programs were ended. Such a guest restarts
// itself. Its user data does not run again, so its ports are compared afterwards.

const (
	// restartTimeout is how long a restart may take before it counts as a failure.
	restartTimeout = 5 * time.Minute
	// restartInterval is the time between two logins to a guest that restarts.
	restartInterval = time.Second
)

// awaitRestart returns errRestarting instead of the error of a call to a guest that restarts.
func (p *pass) awaitRestart(err error) error {
	m, now := p.memory, p.Clock.Now()
	if errors.Is(err, transfer.ErrRestarting) && m.restartedAt.IsZero() {
		m.restartedAt = now
		p.noteResumed()
	}
	if remaining(m.restartedAt, restartTimeout, now) == 0 {
		return err
	}
	p.logout()
	m.inspected = false // The next task calls unfence, which ends the wait.
	return errRestarting
}

// continueAfterStop starts the programs of a guest whose stop was canceled. It does not wait for the storage,
// whose outage is a usual reason to cancel a stop.
func (p *pass) continueAfterStop(ctx context.Context) error {
	canceled := p.memory.endedForStop && !stopping(p.c) && offline(p.c) == nil
	if !canceled || p.c.Spec.DataRole != v1alpha1.DataActive || compute.MayBeFenced(p.c) {
		return nil
	}
	return p.unfence(ctx)
}
