//go:build linux

package setup

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest/cloudinit"
	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/selinux"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

// awaitBoot waits until cloud-init has finished the run that the system starts at boot.
func (s *Setup) awaitBoot(ctx context.Context) {
	if command := cloudinit.AwaitBootCommand(); s.CloudInit != nil && !s.Booted && command != nil {
		if err := s.Run(ctx, "waiting for cloud-init", command...); err != nil && ctx.Err() == nil {
			s.Report(err)
		}
	}
}

// defaultUserStep is the name of the step that removes the image's default user. It is the first
// step that prepares the guest for running cloud-init.
const defaultUserStep = "default user"

// withoutCloudInit returns a plan that skips cloud-init's three stages if they are not needed. They
// are not needed if they would only write files, and the agent can write those files itself. If
// SELinux is enabled, the stages always run, because cloud-init gives the files their SELinux
// labels.
func withoutCloudInit(plan *userdata.Plan, journal *Journal) *userdata.Plan {
	if plan.CloudInit == nil || plan.CloudInit.Files == nil || selinux.Enabled() || slices.Contains(journal.Finished, defaultUserStep) {
		return plan
	}
	direct := *plan
	direct.Files, direct.CloudInit = plan.CloudInit.Files, nil
	return &direct
}

// removeDefaultUser deletes the image's unused default user, so that the user data controls whether
// that user exists. cloud-init recreates the user, unless the user data lists only other users.
func (s *Setup) removeDefaultUser(ctx context.Context, _ bool) error {
	name := cloudinit.UnusedDefaultUser()
	if name == "" {
		return nil
	}
	quiet := *s
	quiet.Log = io.Discard
	if err := quiet.Run(ctx, "userdel", "userdel", "--remove", name); err != nil {
		return ctx.Err() // keep the user if userdel fails, for example because the user is logged in
	}
	return os.Remove(cloudinit.SudoRules)
}

func stageStep(stage cloudinit.Stage) string { return "cloud-init " + stage.Name }

// cloudInitSteps returns a step for each of cloud-init's stages.
func (s *Setup) cloudInitSteps(data *userdata.CloudInit) []step {
	run := &cloudInitRun{Setup: *s, data: data}
	var steps []step
	for _, stage := range cloudinit.Stages {
		steps = append(steps, step{name: stageStep(stage), do: func(ctx context.Context, again bool) error {
			if again {
				if err := s.CloudInit.RetryInterrupted(); err != nil {
					return err
				}
			}
			return run.stage(ctx, stage)
		}})
	}
	return steps
}

// cloudInitRun runs the remaining stages of cloud-init. Its state is lost when the agent restarts.
type cloudInitRun struct {
	Setup
	data *userdata.CloudInit
	// started is true once the first stage has been attempted. loaded is true once that stage has
	// read the user data.
	started, loaded bool
}

func (r *cloudInitRun) stage(ctx context.Context, stage cloudinit.Stage) error {
	var err error
	// Run the first stage even if the plan resumes at a later stage. Every boot resets cloud-init
	// to the provider's configuration, and only the first stage loads the requester's user data.
	if !r.started {
		r.started, err = true, r.load(ctx)
	}
	if stage.Name == cloudinit.Stages[0].Name || !r.loaded {
		return err
	}
	return errors.Join(err, r.runStage(ctx, stage))
}

func (r *cloudInitRun) load(ctx context.Context) error {
	variable, err := r.CloudInit.Prepare(r.data)
	if err != nil {
		return err
	}
	r.Env = slices.Concat(r.Env, []string{variable})
	err = r.runStage(ctx, cloudinit.Stages[0])
	if ctx.Err() != nil {
		return ctx.Err()
	}
	collected := r.CloudInit.Collect()
	r.loaded = collected == nil
	return errors.Join(err, collected)
}

func (r *cloudInitRun) runStage(ctx context.Context, stage cloudinit.Stage) error {
	// cloud-init can mistake SIGTERM for a failure of the current module, and continue with the next one.
	// RetryInterrupted would then repeat the wrong module.
	err := r.run(ctx, stageStep(stage), stage.Command, (*process.Process).Kill)
	var failed *failure
	if errors.As(err, &failed) {
		var module string
		if module, failed.code = stage.Failure(); module != "" {
			failed.what = "cloud-init's module " + module
		}
	}
	return err
}

// restartOpaque repeats the boot hooks and bootcmd of user data that only cloud-init can read.
func (s *Setup) restartOpaque(ctx context.Context, data *userdata.CloudInit, journal *Journal) error {
	if !slices.Contains(journal.Finished, stageStep(cloudinit.Stages[len(cloudinit.Stages)-1])) {
		return nil // the resumed first stage runs them
	}
	var errs []error
	for _, hook := range s.CloudInit.BootHooks() {
		errs = append(errs, s.forBoot().Run(ctx, "#cloud-boothook", "/bin/sh", "-c", `"$0"`, hook)) // it may lack a #! line
	}
	plan, err := s.CloudInit.Rendered(data)
	if err == nil && len(plan.BootCommands) > 0 {
		err = s.forBoot().runCommands(ctx, "bootcmd", plan.BootCommands)
	}
	return errors.Join(append(errs, err)...)
}
