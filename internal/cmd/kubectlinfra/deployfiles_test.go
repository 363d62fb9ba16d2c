package kubectlinfra

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/client/projects"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

func TestFreshCheckoutDeletesNoIgnoredFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, content := range map[string]string{
		"compose.yaml": `{name: blog, services: {web: {image: nginx, volumes: ["./conf:/conf", "./secret.key:/key"]}}}`,
		".gitignore":   "*.key\n", "conf/site": "", "secret.key/.keep": "",
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	loaded, err := compose.Load(t.Context(), compose.Options{Files: []string{dir + "/compose.yaml"}})
	require.NoError(t, err)
	options := &deployOptions{createOptions: createOptions{Streams: Streams{Out: io.Discard, Err: io.Discard, Clock: clock.RealClock{}}}}
	r := &deployRun{deployOptions: options, project: loaded, steps: options.newProgress(true), update: &projects.ProjectUpdate{}}
	r.dryRun = dryRunNone
	review := func(mount, name string) error {
		return r.review(t.Context(), &project.Plan{Deletions: []project.Deletion{{Mount: mount, Names: [][]byte{[]byte(name)}, Count: 1}}})
	}
	require.NoError(t, review("project/conf", "tls/site.key"), "without Git")

	require.NoError(t, exec.Command("git", "init", "--quiet", dir).Run())
	require.NoError(t, review("project/conf", "old-page"))
	require.NoError(t, review("project/unknown", "site.key"))
	require.Regexp(t, `"tls/site.key".*--skip-mount './conf'.*--replace-data './conf'`, review("project/conf", "tls/site.key"))
	require.ErrorContains(t, review("project/secret.key", "."), `Git ignores: "secret.key"`)
	require.ErrorContains(t, review("project/conf", "../../outside"), "it is unknown whether Git ignores them")
	many := slices.Repeat([]project.Deletion{{Mount: "project/other", Count: 1}}, maxPlanLines)
	many = append(many, project.Deletion{Mount: "project/conf", Names: [][]byte{[]byte("site.key")}, Count: 1})
	require.ErrorContains(t, r.review(t.Context(), &project.Plan{Deletions: many}), "Git ignores", "the length of the plan does not matter")
	r.yes = true
	require.Error(t, review("project/conf", "site.key"), "--yes names no data")
	r.update.Files.Sources = []*filecopy.Source{{Target: project.Target{Path: "project/conf"}, Replace: true}}
	require.NoError(t, review("project/conf", "site.key"))
}
