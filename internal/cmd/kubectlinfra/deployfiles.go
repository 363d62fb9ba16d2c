package kubectlinfra

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/paths"
	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/client/projects"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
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

// bundleWithFiles packs the project, and plans the transfers of what the Secret does not carry.
func (r *deployRun) bundleWithFiles(ctx context.Context, settings compose.Settings) (*compose.Bundle, error) {
	imports, err := r.addImports(&settings)
	if err != nil {
		return nil, err
	}
	bundle, err := r.project.Bundle(settings)
	if err != nil {
		return nil, err
	}
	settings = bundle.Settings
	sources := map[*project.Target]*filecopy.Source{}
	for i := range settings.Transfers.Targets {
		t := &settings.Transfers.Targets[i]
		source := &filecopy.Source{Target: *t, Path: imports[t.Volume], Input: r.In}
		if t.Volume == "" {
			source.Path = r.project.LocalPath(t)
		}
		if source.Path != "" {
			sources[t] = source
			r.update.Files.Sources = append(r.update.Files.Sources, source)
		}
	}
	if len(sources) == 0 || r.dryRun == dryRunClient {
		return bundle, nil
	}
	if err := r.update.PlanFiles(ctx); err != nil {
		return nil, err
	}
	for t, source := range sources {
		t.Version = source.Target.Version
	}
	return r.project.Bundle(settings)
}

// addImports returns the source of each imported volume by its name in Docker.
func (r *deployRun) addImports(settings *compose.Settings) (map[string]string, error) {
	imports := map[string]string{}
	for _, value := range r.imports {
		name, source, _ := strings.Cut(value, "=")
		volume, err := r.project.Import(settings, name)
		if err != nil {
			return nil, fmt.Errorf("--import %q: %w", value, err)
		}
		if imports[volume] != "" {
			return nil, fmt.Errorf("--import %q: the volume already has the source %s: specify only one", value, imports[volume])
		}
		imports[volume] = paths.ExpandUser(source) // Most shells leave a tilde in the middle of an argument alone.
	}
	return imports, nil
}

// checkFirstData refuses a new project whose data cannot reach its guest. A copy gets its data from a backup.
func (r *deployRun) checkFirstData(ctx context.Context, wanted *client.Deployment) (err error) {
	if r.stored.Infra != nil || r.from != "" {
		return nil
	}
	for _, top := range r.transfers.Placeholders {
		if !top.Mode.IsDir() {
			return fmt.Errorf(`--skip-mount %q names a file, which a new guest lacks: upload it with --skip-mount "", or remove the mount`, project.MountName(top.Path))
		}
	}
	if r.sourceBytes, err = r.update.Files.Measure(ctx); err != nil {
		return err
	}
	if r.sourceBytes > 0 {
		r.steps.show("The project's data needs " + units.FormatSize(r.sourceBytes) + " of the guest's storage")
	}
	return projects.CheckStorage(wanted.Declared(client.GuestContract), r.sourceBytes)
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

func (u copyingUser) ConfirmDeletion(ctx context.Context, question string) (bool, error) {
	if u.yes || u.dryRun != dryRunNone || !prompt.IsTerminal(u.In) {
		return false, nil
	}
	u.steps.show("")
	fmt.Fprint(u.Err, question+" (y/N): ")
	return prompt.Yes(ctx, u.In)
}
