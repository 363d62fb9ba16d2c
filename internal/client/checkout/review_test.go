package checkout

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// user is at a terminal if answer is set.
type user struct{ answer *bool }

func (user) Warn(string)                 {}
func (user) Report(string, int64, int64) {}
func (u user) CanAsk() bool              { return u.answer != nil }

func (u user) Agrees(context.Context, string) (bool, error) { return *u.answer, nil }

// checkOut runs a script in a repository whose project mounts ./site.
func checkOut(t *testing.T, script string) *Checkout {
	prepare := exec.Command("sh", "-ec", `git() { command git -c user.name=a -c user.email=a@example.com -c protocol.file.allow=always "$@"; }
		git init -q; mkdir site; echo new >site/index.html
		echo '{name: blog, services: {web: {image: nginx, volumes: ["./site:/site:ro"]}}}' >compose.yaml
		`+script)
	prepare.Dir = t.TempDir()
	output, err := prepare.CombinedOutput()
	require.NoError(t, err, "%s", output)
	loaded, err := compose.Load(t.Context(), compose.Options{Files: []string{prepare.Dir + "/compose.yaml"}})
	require.NoError(t, err)
	return &Checkout{Project: loaded, Files: &filecopy.Copy{User: user{}}}
}

func deleting(name string) *project.Plan {
	return &project.Plan{Deletions: []project.Deletion{{Mount: "project/site", Names: [][]byte{[]byte(name)}, Count: 1}}}
}

func TestOnlyFilesThatAFreshCheckoutLacksAreProtected(t *testing.T) {
	t.Parallel()
	const submodule = "git init -q theme; echo '*.key' >theme/.gitignore; git -C theme add .; git -C theme commit -qm a; git submodule -q add ./theme site/theme"
	const ignores = `that Git ignores: "`
	for name, row := range map[string]struct{ script, deleted, refusal string }{
		"a file of the repository":       {"echo '*.key' >.gitignore", "old.html", ""},
		"an ignored file":                {"echo '*.key' >.gitignore", "tls/site.key", ignores + `tls/site.key". Copy them into your checkout, or add --skip-mount './site'`},
		"an exception to a pattern":      {`printf '*.key\n!public.key' >.gitignore`, "public.key", ""},
		"a name like a pattern":          {"echo '*.key' >.gitignore", ":(glob)*", ""},
		"no repository":                  {"echo '*.key' >.gitignore; rm -rf .git", "site.key", ""},
		"a rebuilt site":                 {"echo /site >.gitignore", "assets/index-A1.js", ""},
		"a rebuilt site with a slash":    {"echo site/ >.gitignore", "assets/index-A1.js", ""},
		"a site that was not built":      {"echo /site >.gitignore; rm site/*; mkdir site/assets", "index.html", ignores},
		"only the contents are ignored":  {`printf 'site/*\n!site/index.html' >.gitignore`, "site.key", ignores},
		"a placeholder that Git tracks":  {"echo /site >.gitignore; git add --force site", "site.key", ignores},
		"a directory in place of a file": {"echo /site >.gitignore", ".", ignores},
		"a file of a submodule":          {submodule, "theme/old.css", ""},
		"ignored in a submodule":         {submodule, "theme/site.key", ignores},
		"a submodule that is missing":    {submodule + "; git submodule -q deinit --force site/theme", "theme/main.css", "it is unknown whether"},
		"a directory has become a link":  {"ln -s /usr site/shared", "shared/old.css", ""},
		"a path outside":                 {"", "../../outside", "it is unknown whether"},
	} {
		t.Run(name, func(t *testing.T) {
			c := checkOut(t, row.script)
			if row.refusal == "" {
				require.NoError(t, c.Review(t.Context(), deleting(row.deleted)))
				return
			}
			require.ErrorContains(t, c.Review(t.Context(), deleting(row.deleted)), row.refusal)
			c.Files.User = user{new(true)}
			require.NoError(t, c.Review(t.Context(), deleting(row.deleted)), "the user has agreed")
			c.Files = &filecopy.Copy{User: user{}, Sources: []*filecopy.Source{{Target: project.Target{Path: "project/site"}, Replace: true}}}
			require.NoError(t, c.Review(t.Context(), deleting(row.deleted)), "the user has named the mount")
		})
	}
}

func TestCheckoutOfAnotherUserIsReadButRunsNothing(t *testing.T) {
	marker := filepath.Join(t.TempDir(), "ran")
	c := checkOut(t, "echo '*.key' >.gitignore; git add .; git config core.fsmonitor 'touch "+marker+"; false'")
	t.Setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
	require.NoError(t, c.Review(t.Context(), deleting("old.html")))
	require.ErrorContains(t, c.Review(t.Context(), deleting("site.key")), "that Git ignores")
	require.NoFileExists(t, marker)
}

// Without the developer tools, the git of macOS prints an error, and exits with 1.
func TestFailureOfGitIsNoAnswer(t *testing.T) {
	c, bin := checkOut(t, ""), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(bin, "git"), []byte("#!/bin/sh\necho 'no developer tools' >&2\nexit 1\n"), 0o700))
	t.Setenv("PATH", bin)
	require.ErrorContains(t, c.Review(t.Context(), deleting("site.key")), "no developer tools")
}

func TestEachEmptyServiceNeedsConsent(t *testing.T) {
	t.Parallel()
	plan := &project.Plan{Stranded: []project.Stranded{{Service: "db", Message: "first\x1b[2J"}, {Service: "queue", Message: "second"}}}
	c := &Checkout{Files: &filecopy.Copy{User: user{}}}
	require.EqualError(t, c.Review(t.Context(), plan), `first\u001b[2J; second. If you intend that, add --accept 'empty-service=db,queue'`)
	for value, accepts := range map[string]bool{"empty-service=db,queue": true, "empty-service=db": false, "lost-variable=db,queue": false} {
		var err error
		c.Accepted, err = ParseAccepted([]string{value})
		require.NoError(t, err)
		require.Equal(t, accepts, c.Review(t.Context(), plan) == nil, value)
	}
	c.Accepted = nil
	for _, answer := range []bool{true, false} {
		c.Files.User = user{&answer}
		require.Equal(t, answer, c.Review(t.Context(), plan) == nil)
	}
}
