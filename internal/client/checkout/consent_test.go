package checkout

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// repository deploys the checkouts of one repository to one project.
type repository struct {
	t        *testing.T
	dir      string
	deployed *compose.Bundle
	user     user
	accepted Accepted
}

func newRepository(t *testing.T, script string) *repository {
	r := &repository{t: t, dir: t.TempDir()}
	r.run("git init -q; " + script)
	return r
}

// run runs a script, in which the command commit commits all files.
func (r *repository) run(script string) {
	r.t.Helper()
	shell := exec.Command("sh", "-ec", `commit() { git add -A; git -c user.name=a -c user.email=a@example.com commit -qm a; }; `+script)
	shell.Dir = r.dir
	output, err := shell.CombinedOutput()
	require.NoError(r.t, err, "%s", output)
}

// clone continues in a fresh checkout.
func (r *repository) clone() {
	fresh := r.t.TempDir()
	r.run("git clone -q . '" + fresh + "'")
	r.dir = fresh
}

// deploy stores the revision unless it is refused. The name may be empty.
func (r *repository) deploy(name, file string, envFiles ...string) error {
	o := compose.Options{Name: name, Files: []string{filepath.Join(r.dir, file)}, Deployed: func(string) (*compose.Bundle, error) { return r.deployed, nil }}
	for _, file := range envFiles {
		o.EnvFiles = append(o.EnvFiles, filepath.Join(r.dir, file))
	}
	loaded, err := compose.Load(r.t.Context(), o)
	require.NoError(r.t, err)
	c := &Checkout{Instructions: Instructions{Accepted: r.accepted}, Project: loaded, Deployed: r.deployed, Files: &filecopy.Copy{User: r.user}}
	bundle, err := c.Pack(r.t.Context(), nil)
	if err == nil {
		r.deployed, _, err = compose.FromSecret(bundle.Secret(project.Credentials{}))
	}
	return err
}

const neighbors = `for name in shop blog; do mkdir -p $name/deploy
	echo "{services: {app: {image: $name}, db: {image: postgres, volumes: ['db:/data']}}, volumes: {db: {}}}" >$name/deploy/compose.yaml; done; commit`

func TestDirectoryWithTheSameNameDoesNotReplaceAProject(t *testing.T) {
	t.Parallel()
	const shop, blog, refusal = "shop/deploy/compose.yaml", "blog/deploy/compose.yaml", "--accept 'other-project=deploy'"
	r := newRepository(t, neighbors)
	require.NoError(t, r.deploy("", shop))
	err := r.deploy("", blog)
	require.ErrorContains(t, err, shop)
	require.ErrorContains(t, err, refusal)

	r.accepted = Accepted{OtherProject: {"deploy"}}
	require.NoError(t, r.deploy("", blog))
	r.accepted = nil
	require.ErrorContains(t, r.deploy("", shop), refusal)

	require.NoError(t, r.deploy("deploy", shop), "the user has named the project")
	require.ErrorContains(t, r.deploy("", blog), refusal)

	r.run("mv .git history")
	require.NoError(t, r.deploy("", shop), "an archive of the sources has no repository")
	r.run("mv history .git; cp " + shop + " shop/deploy/staging.yaml")
	require.ErrorContains(t, r.deploy("", blog), refusal)
	for _, answer := range []bool{false, true} {
		r.user = user{&answer}
		require.Equal(t, answer, r.deploy("", "shop/deploy/staging.yaml") == nil)
	}
}

func TestSameProjectIsDeployedFromAnyCheckout(t *testing.T) {
	t.Parallel()
	r := newRepository(t, neighbors)
	require.NoError(t, r.deploy("", "shop/deploy/compose.yaml"))
	first := r.deployed.Revision()
	r.clone()
	require.NoError(t, os.Symlink("shop", r.dir+"/link"))
	for _, name := range []string{"", "deploy"} {
		require.NoError(t, r.deploy(name, "link/deploy/compose.yaml"))
		require.Equal(t, first, r.deployed.Revision())
	}
	r.run("git mv shop/deploy/compose.yaml shop/deploy/docker-compose.yml")
	require.NoError(t, r.deploy("", "shop/deploy/docker-compose.yml"))
	r.run("git mv shop store; echo '{name: deploy, services: {app: {image: shop}}}' >store/deploy/compose.yaml")
	require.NoError(t, r.deploy("", "store/deploy/compose.yaml"), "the file names the project")
}

func TestOnlyACommittedValueMayBecomeEmpty(t *testing.T) {
	t.Parallel()
	const files = `echo '{name: shop, services: {web: {image: app, environment: {TITLE: "${TITLE}"},
		env_file: [web.env, {path: secret.env, required: false}]}}}' >compose.yaml
		echo secret.env >.gitignore; echo TITLE=shop >.env; echo BANNER=sale >web.env; `
	for name, row := range map[string]struct{ before, after, lost string }{
		"a commit empties a value":       {"commit", "echo BANNER= >web.env; commit", ""},
		"a commit empties the file":      {"commit", ": >web.env; commit", ""},
		"a commit empties it in .env":    {"commit", "echo TITLE= >.env; commit", ""},
		"Git converts the line endings":  {"echo '*.env eol=crlf' >.gitattributes; commit", `printf 'BANNER=\r\n' >web.env; commit`, ""},
		"the edit is not committed":      {"commit", "echo BANNER= >web.env; git add -A", "BANNER"},
		"the file is emptied locally":    {"commit", ": >web.env", "BANNER"},
		".env is edited locally":         {"commit", "echo TITLE= >.env", "TITLE"},
		"a commit only unsets it":        {"commit", ": >.env; commit", "TITLE"},
		"an ignored file overrides it":   {"commit", "echo BANNER= >secret.env", "BANNER"},
		"it now needs a missing secret":  {"commit", `echo 'BANNER=${MISSING}' >web.env; commit`, "BANNER"},
		"a template was filled locally":  {"echo KEY= >web.env; commit; echo KEY=made-up >web.env", "git checkout -q web.env", "KEY"},
		"an ignored file is missing":     {"echo KEY= >web.env; echo KEY=made-up >secret.env; commit", "rm secret.env", "KEY"},
		"the value came from a variable": {`echo 'KEY=${OTHER}' >web.env; commit; echo OTHER=made-up >>.env`, "git checkout -q .env", "KEY"},
		"there is no repository":         {"rm -rf .git", "echo BANNER= >web.env", "BANNER"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepository(t, files+row.before)
			require.NoError(t, r.deploy("", "compose.yaml"))
			r.run(row.after)
			if err := r.deploy("", "compose.yaml"); row.lost == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, "--accept 'lost-variable="+row.lost+"'")
			}
		})
	}

	r := newRepository(t, files+"echo TITLE= >.env; echo TITLE=shop >prod.env; commit")
	require.NoError(t, r.deploy("", "compose.yaml", "prod.env"))
	require.ErrorContains(t, r.deploy("", "compose.yaml"), "lost-variable=TITLE", "the user has forgotten --env-file")
}
