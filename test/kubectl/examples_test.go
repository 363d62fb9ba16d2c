package kubectl

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

const (
	recipesDir  = "../../examples"
	examplesDir = "../../artifacts/example"
	indexPage   = recipesDir + "/README.md"
)

func TestIndexListsEveryExample(t *testing.T) {
	t.Parallel()
	var linked []string
	for _, match := range regexp.MustCompile(`\]\(([^)]+)\)`).FindAllStringSubmatch(readPage(t, indexPage), -1) {
		linked = append(linked, filepath.Join(recipesDir, match[1]))
	}
	// A directory next to the index is one example, such as a Compose project.
	examples, err := filepath.Glob(recipesDir + "/[^.]*")
	require.NoError(t, err)
	require.NoError(t, filepath.WalkDir(examplesDir, func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".yaml" {
			examples = append(examples, path)
		}
		return err
	}))
	for _, path := range examples {
		if path != indexPage {
			require.Contains(t, linked, path, "%s must link to every example", indexPage)
		}
	}
}

// The index applies the whole directory, so its transcript must also show each new example.
func TestExamplesWorkOnTheDevServer(t *testing.T) {
	t.Parallel()
	checkout := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(checkout, "artifacts", "example"), os.DirFS(examplesDir)))
	followPage(t, indexPage, checkout)
}

func TestRecipesSayWhatTheyNeedOnALocalGuest(t *testing.T) {
	t.Parallel()
	k := startWithGuests(t, t.TempDir())
	awaitStatus := func(name, want string) {
		t.Helper()
		testwait.Until(t, "the status of "+name, func() error {
			status := k.Do(t, "", "infra", "status", name)
			require.NotContains(t, status.Out, "correct the script")
			if !strings.Contains(status.Out, want) {
				return fmt.Errorf("got %+v, want %q", status, want)
			}
			return nil
		})
	}
	k.Run(t, "apply", "-f", recipesDir)
	awaitStatus("postgresql", "--guests=container")
	awaitStatus("postgresql", "Cause: data.prepare failed with exit code")
	awaitStatus("miniflux", "Create the Secret")

	k.Run(t, "infra", "stage", "miniflux/web", "--yes") // Its user data would contact GitHub.
	k.Run(t, "create", "secret", "generic", "miniflux", "--from-literal=database=first-password", "--from-literal=admin=second-password")
	awaitStatus("miniflux", "--guests=container")
}
