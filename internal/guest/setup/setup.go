//go:build linux

// Package setup applies a user data plan. Completed steps other than bootcmd are never repeated, even
// if the guest restarts.
//
// A journal records the start and the end of each step. An interrupted built-in step, such as writing
// a file or creating a user, is retried. An interrupted user program is not retried, because its
// progress is unknown; the user data is reported as failed instead.
package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/cloudinit"
	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

// ErrEnding is the cancellation cause when the guest is powered off or rebooted from inside. A user
// program that is running at that time counts as finished.
var ErrEnding = errors.New("shutdown was requested from inside the guest")

// Journal is the progress of a plan. It persists across restarts of the guest.
type Journal struct {
	Running  string   `json:"running,omitempty"` // the step that has started but not finished
	Finished []string `json:"finished,omitempty"`
	// ExitCode and Failure describe the first command that failed.
	ExitCode int    `json:"exitCode"`
	Failure  string `json:"failure,omitempty"`
	// Interrupted is true if the guest stopped during a step that cannot be retried. The remaining
	// steps were skipped.
	Interrupted bool `json:"interrupted,omitempty"`
}

// Setup applies plans.
type Setup struct {
	Processes *process.Table
	Log       io.Writer
	Env       []string
	Dir       string // the directory in which scripts are stored
	// InstanceID is the requester's name for the configuration.
	InstanceID string
	// CloudInit is nil unless the guest uses its image's cloud-init.
	CloudInit *cloudinit.Instance
	// Booted is true if cloud-init's run at boot is known to have finished.
	Booted bool
	// Save persists the journal. It is called before and after each step.
	Save func(Journal) error
	// End powers off or reboots the guest.
	End func(*userdata.Power)
}

// Do applies the remaining steps of a plan, and records failed steps in the journal. It returns an
// error in only two cases: it cannot save the journal, or it cannot read the user data that
// cloud-init has rendered.
func (s *Setup) Do(ctx context.Context, plan *userdata.Plan, journal *Journal) error {
	s.awaitBoot(ctx)
	plan = withoutCloudInit(plan, journal)
	if err := s.doSteps(ctx, s.steps(plan), journal); err != nil || ctx.Err() != nil || plan.CloudInit == nil || !plan.CloudInit.Opaque {
		return err
	}
	rendered, err := s.CloudInit.Rendered(plan.CloudInit)
	if err != nil {
		return err
	}
	rendered.BootCommands = nil // cloud-init has run them
	return s.doSteps(ctx, s.steps(rendered), journal)
}

func (s *Setup) doSteps(ctx context.Context, steps []step, journal *Journal) error {
	for _, step := range steps {
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the next start continues here
		}
		if slices.Contains(journal.Finished, step.name) {
			continue
		}
		again := journal.Running == step.name
		if again && step.once {
			journal.Interrupted = true
			journal.Failure = fmt.Sprintf("the guest stopped while %s was running; that step is not retried and the remaining "+
				"steps are skipped", step.name)
			s.logf("%s", journal.Failure)
			return s.Save(*journal)
		}
		journal.Running = step.name
		if err := s.Save(*journal); err != nil {
			return err
		}
		err := step.do(ctx, again)
		if err != nil && errors.Is(err, ctx.Err()) {
			if !errors.Is(context.Cause(ctx), ErrEnding) || !step.once {
				return nil // as if the guest had crashed
			}
			err = nil
		}
		if err != nil {
			s.Report(err)
			journal.fail(err)
		}
		journal.Running, journal.Finished = "", append(journal.Finished, step.name)
		if err := s.Save(*journal); err != nil || ctx.Err() != nil {
			return err
		}
	}
	return nil
}

// Restart runs bootcmd again after the guest has restarted. A failure is only logged, because the
// guest has already reported the final result of the user data.
func (s *Setup) Restart(ctx context.Context, plan *userdata.Plan, journal *Journal) {
	var err error
	if plan.CloudInit != nil && plan.CloudInit.Opaque {
		err = s.restartOpaque(ctx, plan.CloudInit, journal)
	} else if slices.Contains(journal.Finished, "bootcmd") {
		err = s.forBoot().runCommands(ctx, "bootcmd", plan.BootCommands)
	}
	if err != nil && ctx.Err() == nil {
		s.Report(err)
	}
}

// Report writes an error to the log.
func (s *Setup) Report(err error) {
	for line := range strings.Lines(err.Error()) {
		s.logf("%s", strings.TrimSpace(line))
	}
}

// failure is the error of a command that exited with a nonzero code.
type failure struct {
	what string
	code int
}

func (f *failure) Error() string { return fmt.Sprintf("%s failed with exit code %d", f.what, f.code) }

// fail stores err in the journal, unless the journal already contains a failure.
func (j *Journal) fail(err error) {
	if j.Failure != "" {
		return
	}
	j.Failure, j.ExitCode = err.Error(), 1
	var f *failure
	if errors.As(err, &f) {
		j.Failure, j.ExitCode = f.Error(), f.code
	}
}

// logf writes a message from the agent to the user data's log.
func (s *Setup) logf(format string, args ...any) {
	fmt.Fprintf(s.Log, "infra-guest: "+format+"\n", args...)
}
