package compose

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/compose-spec/compose-go/v2/cli"
)

// findOrigin returns the path of the first Compose file in its Git repository, or "" if it is in none. All default names of that
// file are equivalent, because Compose finds them in the same way.
func (p *Project) findOrigin() string {
	dir, err := filepath.EvalSymlinks(p.model.WorkingDir)
	if err != nil || p.files[0].IsStdin() {
		return ""
	}
	name := filepath.Base(p.files[0].Filename)
	if slices.Contains(cli.DefaultFileNames, name) {
		name = "compose.yaml"
	}
	_, origin := findRepository(filepath.Join(dir, name))
	return origin
}

// rememberedOrigin returns the Origin of the manifest. A project that has always had an explicit name needs none.
func (p *Project) rememberedOrigin() string {
	if !p.namedAfterDirectory && p.earlier.Origin == "" {
		return ""
	}
	return cmp.Or(p.origin, p.earlier.Origin)
}

// OtherOrigin returns the path of the Compose file from which the deployed revision has come, if the project only has its name
// from a directory, and its own file has another path. Otherwise, it returns "".
func (p *Project) OtherOrigin() string {
	if !p.namedAfterDirectory || p.origin == "" || p.origin == p.earlier.Origin {
		return ""
	}
	return p.earlier.Origin
}
