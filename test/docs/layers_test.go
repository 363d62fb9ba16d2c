package docs

import (
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

const module = "socialweb.computer/infra-apiserver/"

var layerRow = regexp.MustCompile("(?m)^\\| `([a-z/]+)` \\|")

func TestEachLayerImportsOnlyThoseBelowIt(t *testing.T) {
	t.Parallel()
	require.Empty(t, upwardImports(t, os.DirFS("../..")), "see the layers in docs/architecture.md")
}

// The linter sees only direct imports. The example links the storage and the generic registry.
func TestTheExampleCompilesNoKindOfTheProduct(t *testing.T) {
	t.Parallel()
	kinds := regexp.MustCompile(`^(pkg/apis|pkg/generated|internal/model)(/|$)`)
	dirs := []string{"examples/notes"}
	for i := 0; i < len(dirs); i++ {
		p, err := build.ImportDir(filepath.Join("..", "..", dirs[i]), 0)
		require.NoError(t, err)
		for _, path := range p.Imports {
			if dir, own := strings.CutPrefix(path, module); own && !slices.Contains(dirs, dir) {
				require.NotRegexp(t, kinds, dir, "an import of %s", dirs[i])
				dirs = append(dirs, dir)
			}
		}
	}
	require.Contains(t, dirs, "internal/storage/repostore")
}

func TestUpwardImportsAreFound(t *testing.T) {
	t.Parallel()
	importing := func(dir string) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte(`package p; import "socialweb.computer/infra-apiserver/` + dir + `"`)}
	}
	require.Equal(t, []string{"internal/new/a.go is in no layer", "pkg/low/a.go imports cmd/high"}, upwardImports(t, fstest.MapFS{
		"docs/architecture.md": {Data: []byte("## Layers\n| `cmd` | |\n| `pkg/low` | |\n")},
		"cmd/high/a.go":        importing("pkg/low"),
		"internal/new/a.go":    importing("pkg/low"),
		"pkg/low/a.go":         importing("cmd/high"),
		"pkg/low/a_test.go":    importing("cmd/high"),
	}))
}

// upwardImports checks the sources of the programs. Tests and their helpers may import any layer.
func upwardImports(t *testing.T, files fs.FS) (found []string) {
	t.Helper()
	page, err := fs.ReadFile(files, "docs/architecture.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "## Layers")
	section, _, _ = strings.Cut(section, "\n## ")
	rows := layerRow.FindAllStringSubmatch(section, -1)
	layerOf := func(name string) int {
		return slices.IndexFunc(rows, func(row []string) bool { return strings.HasPrefix(name+"/", row[1]+"/") })
	}
	check := func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && (e.Name() == "testutil" || e.Name() == "node_modules" || strings.HasSuffix(name, "test")):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		case layerOf(name) < 0:
			found = append(found, name+" is in no layer")
			return nil
		}
		source, err := fs.ReadFile(files, name)
		require.NoError(t, err)
		parsed, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ImportsOnly)
		require.NoError(t, err)
		for _, spec := range parsed.Imports {
			dir, own := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module)
			if own && layerOf(dir) < layerOf(name) {
				found = append(found, name+" imports "+dir)
			}
		}
		return nil
	}
	for _, top := range []string{"cmd", "internal", "pkg"} {
		require.NoError(t, fs.WalkDir(files, top, check))
	}
	return found
}
