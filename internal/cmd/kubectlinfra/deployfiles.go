package kubectlinfra

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/checkout"
	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/client/projects"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// checkImports checks the form of --import.
func (o *deployOptions) checkImports(cmd *cobra.Command) error {
	inputTaken := slices.Contains(o.Files, "-")
	for _, value := range o.instructions.Imports {
		volume, source, _ := strings.Cut(value, "=")
		switch {
		case volume == "" || source == "":
			return usage(cmd, "invalid --import %q: use VOLUME=SOURCE, where SOURCE is a directory, a tar file, or - for the standard input", value)
		case source != filecopy.StandardInput:
		case inputTaken:
			return usage(cmd, "invalid --import %q: another flag already reads the standard input, so name a file", value)
		case prompt.IsTerminal(o.In):
			return usage(cmd, "invalid --import %q: the standard input is a terminal, so pipe a tar archive into the command", value)
		default:
			inputTaken = true
		}
	}
	return nil
}

// checkReplacements checks the flags that accompany --import and --replace-data.
func (o *deployOptions) checkReplacements(cmd *cobra.Command) error {
	for _, value := range o.instructions.ImportDirs {
		volume, dir, _ := strings.Cut(value, "=")
		switch {
		case volume == "" || dir == "" || !filepath.IsLocal(filetree.CleanName(dir)):
			return usage(cmd, `invalid --import-dir %q: use VOLUME=DIRECTORY, where DIRECTORY is inside the source, or is "." for all of it`, value)
		case len(o.instructions.Imports) == 0:
			return usage(cmd, "--import-dir %q requires --import %s=SOURCE", value, volume)
		}
	}
	if len(o.instructions.Replaced) > 0 && o.rollout.SkipBackup {
		return usage(cmd, "--replace-data cannot be combined with --skip-backup, because only that backup brings the discarded data back")
	}
	return nil
}

func (o *deployOptions) completeInstructions(cmd *cobra.Command) (err error) {
	if o.instructions.Accepted, err = checkout.ParseAccepted(o.accepted); err != nil {
		return usage(cmd, "invalid --accept %v", err)
	}
	o.instructions.Input = o.In
	return nil
}

// planFiles compares the files that the Secret does not carry with the guest.
func (r *deployRun) planFiles(ctx context.Context) error {
	for _, s := range r.update.Rollout.Files.Sources {
		if s.Replace && r.stored.Infra != nil {
			if err := projects.CheckBackedUp(r.stored.Infra.Declared(client.GuestContract).Data, &s.Target); err != nil {
				return fmt.Errorf("--replace-data %q: %w", s.Target.Name(), err)
			}
		}
	}
	if r.dryRun == dryRunClient {
		return nil
	}
	return r.update.PlanFiles(ctx)
}

// maxNamedBackups limits a list that comes from the guest.
const maxNamedBackups = 20

// conclude names the backups that have the data which this deploy or an interrupted one has replaced.
func (r *deployRun) conclude(ctx context.Context, failed bool) {
	err := r.update.Rollout.Conclude(ctx, failed, func(backups []string) {
		for _, id := range backups[:min(len(backups), maxNamedBackups)] {
			if v1alpha1.IsBackupID(id) {
				r.steps.show("")
				fmt.Fprintf(r.Err, "The replaced data is in the backup %s. A restore reverts all volumes and mounts, and discards all later writes. "+
					"To return to that data, run:\n  kubectl infra restore %s --from %[1]s\n", view.ShortID(id), r.args())
			}
		}
	})
	if err != nil {
		r.warn("the guest has not recorded the end of this deploy, so the same --replace-data would once be skipped: %s", printable.Line(err.Error()))
	}
}

// checkNewData refuses data that cannot reach the guest or its backups. A copy gets its data from a backup.
func (r *deployRun) checkNewData(ctx context.Context, wanted *client.Deployment) error {
	isFirst := r.stored.Infra == nil && r.from == ""
	for _, top := range r.transfers.Placeholders {
		if isFirst && !top.Mode.IsDir() {
			return fmt.Errorf(`--skip-mount %q names a file, which a new guest lacks: upload it with --skip-mount "", or remove the mount`, project.MountName(top.Path))
		}
	}
	contract := wanted.Declared(client.GuestContract)
	size, err := r.update.Rollout.Files.Measure(ctx, isFirst, r.dryRun != dryRunNone)
	switch {
	case err != nil:
		return err
	case !isFirst:
		return projects.CheckBackupLimit(contract, size)
	}
	r.sourceBytes = size.Disk
	if r.sourceBytes > 0 {
		r.steps.show("The project's data needs " + units.FormatSize(r.sourceBytes) + " of the guest's storage")
	}
	return projects.CheckStorage(contract, size)
}

// warnOfOmittedFiles names the data that a dry run leaves out.
func (r *deployRun) warnOfOmittedFiles() {
	var names []string
	for _, t := range r.transfers.Targets {
		names = append(names, t.Describe())
	}
	switch {
	case len(names) == 0:
	case r.output != "":
		r.warn("the output does not contain the files of %s, so a guest runs it only after a deploy has sent them there", nameList(names))
	case r.dryRun == dryRunClient && r.stored.Infra != nil && r.update.Rollout.Files.Pending():
		r.warn("only --dry-run=server compares the files of %s with the guest", nameList(names))
	}
}

// copyingUser implements filecopy.User.
type copyingUser struct{ *deployRun }

func (u copyingUser) Warn(message string) { u.warn("%s", message) }

// Report also restarts the default timeout, because years of data can take longer.
func (u copyingUser) Report(step string, done, total int64) {
	if !u.cmd.Flags().Changed("timeout") {
		u.deadline.Reset(u.timeout)
	}
	u.steps.update(client.Progress{Step: step, Bytes: done, TotalBytes: total})
}

func (u copyingUser) CanAsk() bool {
	return !u.yes && u.dryRun == dryRunNone && prompt.IsTerminal(u.In)
}

func (u copyingUser) Agrees(ctx context.Context, question string) (bool, error) {
	u.steps.show("")
	fmt.Fprint(u.Err, question+" (y/N): ")
	return prompt.Yes(ctx, u.In)
}
