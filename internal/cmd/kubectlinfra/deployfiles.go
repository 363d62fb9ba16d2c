package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/paths"
	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/client/projects"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// checkImports checks the form of --import.
func (o *deployOptions) checkImports(cmd *cobra.Command) error {
	inputTaken := slices.Contains(o.Files, "-")
	for _, value := range o.imports {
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
	for _, value := range o.importDirs {
		volume, dir, _ := strings.Cut(value, "=")
		switch {
		case volume == "" || dir == "" || !filepath.IsLocal(filetree.CleanName(dir)):
			return usage(cmd, `invalid --import-dir %q: use VOLUME=DIRECTORY, where DIRECTORY is inside the source, or is "." for all of it`, value)
		case len(o.imports) == 0:
			return usage(cmd, "--import-dir %q requires --import %s=SOURCE", value, volume)
		}
	}
	if len(o.replaced) > 0 && o.rollout.SkipBackup {
		return usage(cmd, "--replace-data cannot be combined with --skip-backup, because only that backup brings the discarded data back")
	}
	return nil
}

// bundleWithFiles packs the project, and plans the transfers of what the Secret does not carry.
func (r *deployRun) bundleWithFiles(ctx context.Context, settings compose.Settings) (*compose.Bundle, error) {
	sources, err := r.importSources(&settings)
	if err != nil {
		return nil, err
	}
	bundle, err := r.project.Bundle(settings)
	if err != nil {
		return nil, err
	}
	settings = bundle.Settings
	files := &r.update.Files
	for _, t := range settings.Transfers.Targets {
		if !t.IsImport() {
			sources[t.Key()] = &filecopy.Source{Path: r.project.LocalPath(t.Path)}
		}
		if source := sources[t.Key()]; source != nil {
			source.Target = t
			files.Sources = append(files.Sources, source)
		}
	}
	for _, name := range r.replaced {
		if err := r.markReplaced(&settings, sources, name); err != nil {
			return nil, fmt.Errorf("--replace-data %q: %w", name, err)
		}
	}
	if len(sources) == 0 || r.dryRun == dryRunClient {
		return bundle, nil
	}
	if err := r.update.PlanFiles(ctx); err != nil {
		return nil, err
	}
	for i := range settings.Transfers.Targets {
		if t := &settings.Transfers.Targets[i]; sources[t.Key()] != nil {
			t.Version = sources[t.Key()].Target.Version
		}
	}
	return r.project.Bundle(settings)
}

// importSources returns the source of each import by the key of its target.
func (r *deployRun) importSources(settings *compose.Settings) (map[string]*filecopy.Source, error) {
	sources := map[string]*filecopy.Source{}
	for _, value := range r.imports {
		name, source, _ := strings.Cut(value, "=")
		t, err := r.project.Import(settings, name)
		if err != nil {
			return nil, fmt.Errorf("--import %q: %w", value, err)
		}
		for _, other := range sources {
			if a, b := t.GuestPath(), other.Target.GuestPath(); project.Within(a, b) || project.Within(b, a) {
				return nil, fmt.Errorf("--import %q: %s already has the source %s: specify only one", value, other.Target.Describe(), other.Path)
			}
		}
		// Most shells leave a tilde in the middle of an argument alone.
		sources[t.Key()] = &filecopy.Source{Target: t, Path: paths.ExpandUser(source), Input: r.In, Names: r.project.DataNames(&t)}
	}
	for _, value := range r.importDirs {
		name, dir, _ := strings.Cut(value, "=")
		t, err := r.project.Find(settings, name)
		source := sources[t.Key()]
		switch {
		case err != nil || source == nil:
			return nil, fmt.Errorf("--import-dir %q: no --import names %q: use the same name in both flags", value, name)
		case source.Dir != "":
			return nil, fmt.Errorf("--import-dir %q: that import already has the directory %q: specify only one", value, source.Dir)
		}
		source.Dir = filetree.CleanName(dir)
	}
	return sources, nil
}

// markReplaced applies one value of --replace-data. A small mount becomes a source too.
func (r *deployRun) markReplaced(settings *compose.Settings, sources map[string]*filecopy.Source, name string) error {
	t, err := r.project.Find(settings, name)
	if err != nil {
		return err
	}
	if t.IsImport() && sources[t.Key()] == nil {
		return fmt.Errorf("%s has no source: add --import %s; to start without data, import an empty directory", t.Describe(), printable.ShellQuote(t.Name()+"=SOURCE"))
	}
	if !t.IsImport() {
		if _, err := os.Stat(r.project.LocalPath(t.Path)); errors.Is(err, fs.ErrNotExist) {
			return errors.New("your copy lacks that path: deploy from the directory that has it; to start without data, create an empty directory")
		}
	}
	if r.stored.Infra != nil {
		if err := projects.CheckBackedUp(r.stored.Infra.Declared(client.GuestContract).Data, &t); err != nil {
			return err
		}
	}
	if sources[t.Key()] == nil {
		sources[t.Key()] = &filecopy.Source{Target: t, Path: r.project.LocalPath(t.Path)}
		r.update.Files.Sources = append(r.update.Files.Sources, sources[t.Key()])
	}
	sources[t.Key()].Replace = true
	return nil
}

// confirmDeletions asks before a small mount loses files that Git ignores, because a fresh checkout lacks those by accident.
func (r *deployRun) confirmDeletions(ctx context.Context, deletions []project.Deletion) error {
	checked := map[string]bool{} // A guest that repeats a mount must not make Git run again.
	for _, d := range deletions {
		replaces := func(s *filecopy.Source) bool { return s.Replace && s.Target.Path == d.Mount }
		if r.project == nil || checked[d.Mount] || slices.ContainsFunc(r.update.Files.Sources, replaces) {
			continue
		}
		checked[d.Mount] = true
		name := project.MountName(d.Mount)
		ignored, err := r.project.Ignored(ctx, d)
		lacking := fmt.Sprintf("files of %s that Git ignores: %s", name, project.Examples(ignored, len(ignored)))
		if err != nil {
			lacking = fmt.Sprintf("%d of the files of %s, and it is unknown whether Git ignores them (%v)", d.Count, name, err)
		} else if len(ignored) == 0 {
			continue
		}
		user, agrees := copyingUser{r}, false
		if user.CanAsk() {
			if agrees, err = user.Agrees(ctx, planLine("Your copy lacks "+lacking)+". Do you want to delete them in the guest?"); err != nil {
				return err
			}
		}
		refusal := fmt.Errorf("your copy lacks %s. Copy them into your checkout, or add --skip-mount %s, with which this and later deploys leave that mount alone. "+
			"To delete them, add --replace-data %[2]s",
			planLine(lacking), printable.ShellQuote(name))
		switch {
		case r.dryRun != dryRunNone:
			r.warn("%v", refusal)
		case !agrees:
			return refusal
		}
	}
	return nil
}

// printWayBack names the backups that have the data which the deploy has replaced.
func (r *deployRun) printWayBack(ctx context.Context, d *client.Deployment) {
	for _, id := range r.update.Files.Backups() {
		r.steps.show("")
		fmt.Fprintf(r.Err, "The replaced data is in the backup %s. A restore reverts all volumes and mounts, and discards all later writes. To return to that data, run:\n"+
			"  kubectl infra restore %s --from %[1]s\n", view.ShortID(id), r.args())
	}
	if err := r.update.AcknowledgeFiles(ctx, client.DeclaredGuest{Deployment: d, Contract: client.GuestContract}); err != nil {
		r.warn("the guest has not recorded the end of this deploy, so the same --replace-data would once be skipped: %s", printable.Line(err.Error()))
	}
}

// checkFirstData refuses a new project whose data cannot reach its guest. A copy gets its data from a backup.
func (r *deployRun) checkFirstData(ctx context.Context, wanted *client.Deployment) error {
	if r.stored.Infra != nil || r.from != "" {
		return nil
	}
	for _, top := range r.transfers.Placeholders {
		if !top.Mode.IsDir() {
			return fmt.Errorf(`--skip-mount %q names a file, which a new guest lacks: upload it with --skip-mount "", or remove the mount`, project.MountName(top.Path))
		}
	}
	size, err := r.update.Files.Measure(ctx)
	if err != nil {
		return err
	}
	r.sourceBytes = size.Disk
	if r.sourceBytes > 0 {
		r.steps.show("The project's data needs " + units.FormatSize(r.sourceBytes) + " of the guest's storage")
	}
	return projects.CheckStorage(wanted.Declared(client.GuestContract), size)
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
	case r.dryRun == dryRunClient && r.stored.Infra != nil && r.update.Files.Pending():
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
