package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	// writableFile is opened for writing to find out whether the volume is read-only. It stays empty.
	writableFile = "writable"
	// recheckInterval is how long Health caches an error of Kind.Check. The check is expensive,
	// because it starts programs.
	recheckInterval = 10 * time.Second
	// maxCause is the maximum length of an error's text when a message quotes it.
	maxCause = 600
)

var _ provider.HealthChecker = (*Provider)(nil)

// failedCheck contains an error of Kind.Check and the time at which the error occurred.
type failedCheck struct {
	problem provider.Problem
	at      time.Time
}

// Health implements provider.HealthChecker. If the Kind also implements that interface, the result
// includes the Kind's problems.
func (p *Provider) Health(ctx context.Context, images []string) []provider.Problem {
	var problems []provider.Problem
	for _, problem := range []*provider.Problem{cmp.Or(p.volumeProblem(), p.admissionProblem(ctx)), p.checkProblem(ctx)} {
		if problem != nil {
			problems = append(problems, *problem)
		}
	}
	if k, ok := p.kind.(provider.HealthChecker); ok && len(problems) == 0 {
		return k.Health(ctx, images)
	}
	return problems
}

// volumeProblem returns the reason that the volume cannot store new guests, or nil.
func (p *Provider) volumeProblem() *provider.Problem {
	if p.checkVolume() != nil {
		return &provider.Problem{Code: provider.CodeLedgerMissing, Message: p.config.Dir + " no longer contains the guests: mount their volume"}
	}
	f, err := os.OpenFile(filepath.Join(p.config.Dir, writableFile), os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		_ = f.Close() // nothing was written
	}
	if problem := p.diskProblem(err); problem != nil {
		return problem
	}
	if missing, err := p.shortage(); err == nil && missing > 0 {
		problem := p.diskProblem(syscall.ENOSPC)
		if _, err := os.Stat(p.config.ReserveFile); err == nil {
			problem.Message += "; to let paused guests continue while you delete files in them, run on the host: sudo rm " + printable.ShellQuote(p.config.ReserveFile)
		}
		return problem
	}
	return nil
}

// diskProblem returns the problem that an error of the file system indicates, or nil.
func (p *Provider) diskProblem(err error) *provider.Problem {
	switch {
	case isFull(err):
		space, _ := p.config.space(p.config.Dir) // An error only makes the amount in the message too low.
		return &provider.Problem{Code: provider.CodeHostDiskFull, Message: fmt.Sprintf(
			"the volume of %s is full: delete files or guests, or enlarge it, until more than %d MiB are available", p.config.Dir, reserve(space)>>20+1)}
	case errors.Is(err, syscall.EROFS):
		return &provider.Problem{Code: provider.CodeHostDiskReadOnly, Message: fmt.Sprintf(
			"the volume of %s is read-only: check the kernel's log for disk errors, and mount it read-write", p.config.Dir)}
	}
	return nil
}

// diagnose adds the diagnostic code to an error that a full or read-only volume has caused.
func (p *Provider) diagnose(err error) error {
	if problem := p.diskProblem(err); problem != nil {
		return fmt.Errorf("%w: %w", problem, err)
	}
	return err
}

// checkProblem returns why Kind.Check fails, or nil.
func (p *Provider) checkProblem(ctx context.Context) *provider.Problem {
	now := p.config.Clock.Now()
	if last := p.failedCheck.Load(); last != nil && now.Sub(last.at) < recheckInterval {
		return &last.problem
	}
	err := p.check(ctx)
	if !errors.Is(err, errClosed) {
		p.failures.Report(ctx, err, "The check of the host failed", nil)
	}
	if err == nil || errors.Is(err, errClosed) || ctx.Err() != nil {
		return nil //nolint:nilerr // an interrupted check says nothing about the host
	}
	problem, ok := errors.AsType[*provider.Problem](err)
	if !ok {
		// The error is logged, but is left out of the problem's message. That message is stored in
		// the ComputeOffer, and an unexpected error can contain any data.
		code, _ := provider.CodeOf(err)
		problem = &provider.Problem{Code: code, Message: "the check of the host failed: check that infra-guest can run, or find the error in the controller's log"}
		if refused, ok := errors.AsType[*provider.RefusedError](err); ok && refused.Err != nil {
			problem.Message = printable.Excerpt(refused.Err.Error(), maxCause)
		}
	}
	p.failedCheck.Store(&failedCheck{*problem, now})
	return problem
}

// checkStart returns an error if a guest's process would fail immediately. The caller can then
// report the real cause instead of starting the process. This also avoids increasing the guest's
// restart backoff.
func (p *Provider) checkStart() error {
	_, _ = p.shortage() // It frees the space that gives way to a guest.
	if space, err := p.config.space(p.config.Dir); err == nil && space.Usable() < 0 {
		return p.diskProblem(syscall.ENOSPC)
	}
	if k, ok := p.kind.(provider.HealthChecker); ok {
		if problems := k.Health(p.ctx, nil); len(problems) > 0 {
			return &problems[0]
		}
	}
	return nil
}
