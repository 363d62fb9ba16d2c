// Package checkout turns a Compose project on the user's computer into the revision to deploy, and refuses the usual mistakes.
//
// [Checkout.Pack] compares the project with the deployed revision, and [Checkout.Review] examines the guest's plan. Both come before any
// change. They ask the user if they can, and otherwise refuse. They never refuse an ordinary edit, because a pipeline cannot answer.
package checkout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/paths"

	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// Instructions has the values of the flags of one deploy.
type Instructions struct {
	// Skipped adds to the skipped mounts. An empty path forgets the earlier ones.
	Skipped []string
	// Imports and ImportDirs have the form VOLUME=PATH.
	Imports, ImportDirs, Replaced []string
	Accepted                      Accepted
	// Input is the source of an import that has the path filecopy.StandardInput.
	Input io.Reader
}

// Checkout is the user's side of one deploy.
type Checkout struct {
	Instructions
	// Project is nil if the revision does not come from local files, and then only Review applies.
	Project *compose.Project
	// Deployed is the revision in the project's Secret, or nil.
	Deployed *compose.Bundle
	// Exists is true if the project has an Infra. IsCopy is true if it has none, and starts with the backup of another project.
	Exists, IsCopy bool
	// Files receives the sources. Its User answers the questions.
	Files *filecopy.Copy
}

// Pack returns the revision, with the pins of the deployed one. If the Secret does not carry all files, it calls plan,
// which compares Files with the guest if there is one.
func (c *Checkout) Pack(ctx context.Context, plan func(context.Context) error) (*compose.Bundle, error) {
	if err := c.checkProject(ctx); err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	settings, err := c.settings()
	if err != nil {
		return nil, err
	}
	imports, err := c.importSources(&settings)
	if err != nil {
		return nil, err
	}
	bundle, err := c.Project.Bundle(settings)
	if err != nil {
		return nil, err
	}
	settings = bundle.Settings
	if err := c.addSources(&settings, imports); err != nil {
		return nil, err
	}
	if len(c.Files.Sources)+len(c.Files.Required) == 0 {
		return bundle, nil
	}
	if err := plan(ctx); err != nil {
		return nil, err
	}
	if len(c.Files.Required) > 0 {
		name := c.Files.Required[0].Name()
		return nil, fmt.Errorf("nothing was changed: the volume %s is external, so it must have its data before a service starts: add --import %s; "+
			"to start without data, import an empty directory", name, printable.ShellQuote(name+"=SOURCE"))
	}
	settings.Transfers.Targets = c.Files.SetVersions(settings.Transfers.Targets)
	return c.Project.Bundle(settings)
}

// ApplyPullPolicies returns a revision that also pulls the images whose pull_policy asks for that. It returns nil if there are none, or if
// the project is new, because its first guest pulls them anyway, or gets them from a backup.
func (c *Checkout) ApplyPullPolicies(packed *compose.Bundle) (*compose.Bundle, error) {
	if c.Project == nil || !c.Exists || len(c.Project.AlwaysPulled()) == 0 {
		return nil, nil
	}
	return packed.WithPull(project.NewPullToken(c.Project.AlwaysPulled()...))
}

func (c *Checkout) settings() (settings compose.Settings, _ error) {
	if c.Deployed != nil {
		settings = c.Deployed.Settings
	}
	if !c.Exists { // The Secret has outlasted a deleted project.
		settings.Transfers.Targets = nil
	}
	if err := c.Project.Skip(&settings, c.Skipped); err != nil {
		return settings, fmt.Errorf("--skip-mount %w", err)
	}
	return settings, nil
}

// importSources returns the source of each import by the key of its target.
func (c *Checkout) importSources(settings *compose.Settings) (map[string]*filecopy.Source, error) {
	sources := map[string]*filecopy.Source{}
	for _, value := range c.Imports {
		name, source, _ := strings.Cut(value, "=")
		t, err := c.Project.Import(settings, name)
		if err != nil {
			return nil, fmt.Errorf("--import %q: %w", value, err)
		}
		for _, other := range sources {
			if a, b := t.GuestPath(), other.Target.GuestPath(); project.Within(a, b) || project.Within(b, a) {
				return nil, fmt.Errorf("--import %q: %s already has the source %s: specify only one", value, other.Target.Describe(), other.Path)
			}
		}
		// Most shells leave a tilde in the middle of an argument alone.
		sources[t.Key()] = &filecopy.Source{Target: t, Path: paths.ExpandUser(source), Input: c.Input, Names: c.Project.DataNames(&t)}
	}
	for _, value := range c.ImportDirs {
		name, dir, _ := strings.Cut(value, "=")
		t, err := c.Project.Find(settings, name)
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

// addSources fills Files with the imports, the large mounts, and the small mounts that the user replaces.
func (c *Checkout) addSources(settings *compose.Settings, imports map[string]*filecopy.Source) error {
	c.Files.MayDelete = c.mayDeleteFromLargeMount
	for _, t := range settings.Transfers.Targets {
		source := imports[t.Key()]
		if !t.IsImport() {
			source = &filecopy.Source{Path: c.Project.LocalPath(t.Path)}
		}
		if source != nil {
			source.Target = t
			c.Files.Sources = append(c.Files.Sources, source)
		}
	}
	for _, name := range c.Replaced {
		if err := c.markReplaced(settings, name); err != nil {
			return fmt.Errorf("--replace-data %q: %w", name, err)
		}
	}
	if !c.IsCopy { // Docker refuses to create an external volume, because the service expects its data.
		c.Files.Required = slices.DeleteFunc(c.Project.NewExternalVolumes(), func(t project.Target) bool { return imports[t.Key()] != nil })
	}
	return nil
}

func (c *Checkout) markReplaced(settings *compose.Settings, name string) error {
	t, err := c.Project.Find(settings, name)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(c.Files.Sources, func(s *filecopy.Source) bool { return s.Target.Key() == t.Key() })
	if t.IsImport() && i < 0 {
		return fmt.Errorf("%s has no source: add --import %s; to start without data, import an empty directory", t.Describe(), printable.ShellQuote(t.Name()+"=SOURCE"))
	}
	local := c.Project.LocalPath(t.Path)
	if _, err := os.Stat(local); !t.IsImport() && errors.Is(err, fs.ErrNotExist) {
		return errors.New("your copy lacks that path: deploy from the directory that has it; to start without data, create an empty directory")
	}
	if i < 0 {
		c.Files.Sources = append(c.Files.Sources, &filecopy.Source{Target: t, Path: local, Replace: true})
	} else {
		c.Files.Sources[i].Replace = true
	}
	return nil
}
