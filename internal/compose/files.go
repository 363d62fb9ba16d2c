package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"socialweb.computer/infra-apiserver/internal/util/textfile"
)

// readFiles reads the Compose files into memory, where a pipe's content can be checked and parsed repeatedly.
// The name "-" means the standard input.
func readFiles(names []string) ([]types.ConfigFile, error) {
	files := make([]types.ConfigFile, len(names))
	for i, name := range names {
		var err error
		if files[i].Filename = name; files[i].IsStdin() {
			files[i].Content, err = textfile.ReadAll(os.Stdin, "the standard input")
		} else if files[i].Filename, err = filepath.Abs(name); err == nil {
			files[i].Content, err = textfile.Read(name)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s does not exist: check the name after -f", name)
		} else if err != nil {
			return nil, fmt.Errorf("%w; check that it is a Compose file", err)
		}
	}
	return files, nil
}

// loadModel is like cli.ProjectOptions.LoadProject, which would read the files itself and without a limit.
func (p *Project) loadModel(ctx context.Context, o Options, details types.ConfigDetails) (*types.Project, error) {
	return loader.LoadWithContext(ctx, details, p.configureLoader, func(l *loader.Options) {
		if l.Profiles = o.Profiles; len(o.Profiles) == 0 {
			for profile := range strings.SplitSeq(details.Environment[consts.ComposeProfiles], ",") {
				l.Profiles = append(l.Profiles, strings.TrimSpace(profile))
			}
		}
		if name := cmp.Or(loader.NormalizeProjectName(o.Name), details.Environment[consts.ComposeProjectName]); name != "" {
			l.SetProjectName(name, true)
		} else if !slices.ContainsFunc(details.ConfigFiles, declaresName) {
			l.SetProjectName(loader.NormalizeProjectName(filepath.Base(details.WorkingDir)), false)
			p.namedAfterDirectory = true
		}
	})
}

func declaresName(file types.ConfigFile) bool {
	var project struct{ Name string }
	return yaml.Unmarshal(file.Content, &project) == nil && project.Name != ""
}
