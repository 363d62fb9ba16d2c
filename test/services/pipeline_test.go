//go:build e2e

package services

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/container"
)

const siteProject = `services:
  web:
    image: ` + registryHost + `/miniflux:2
    command: [sleep, "99999"]
    stop_signal: SIGKILL
    restart: always
    environment: {PASSWORD: "${PASSWORD:-changeme}", SITE: "${SITE}"}
    volumes: ["./dist:/site:ro", "/opt/fonts:/fonts:ro"]
`

// TestPipeline runs the command of docs/compose.md in fresh checkouts that belong to another user, as in a CI container.
func TestPipeline(t *testing.T) {
	t.Parallel()
	w := newWorld(t, recipe{name: "blog"}, container.Name)
	w.publicImages = true
	p := &project{world: w, registry: startRegistry(t, w), dir: t.TempDir()}
	p.write(t, "origin/compose.yaml", siteProject)
	p.write(t, "origin/.gitignore", "/dist\n")
	p.sh(t, "cd origin; git init --quiet; git add .; git -c user.name=CI -c user.email=ci@example.com commit --quiet --message=Start")
	_, command, _ := strings.Cut(strings.TrimSpace(scriptsOf(t, "compose.md", "Deploy from CI")[0]), " ") // The kubeconfig replaces INFRA_SERVER.
	job := func(build int, password string) string {
		return fmt.Sprintf(`git clone --quiet origin job-%d; cd job-%[1]d
			mkdir -p dist/assets; echo %[1]d >dist/index.html; echo %[1]d >dist/assets/index-%[1]d.js; chown -R 1001 .
			export ENV_FILE=$(mktemp -p ..); printf 'SITE=blog\nPASSWORD=%s\n' >"$ENV_FILE"; `, build, password)
	}
	requireSite := func(build int) {
		t.Helper()
		require.Equal(t, fmt.Sprintf("%d /site/assets/index-%[1]d.js %s", build, projectPassword), p.in(t, "web", "echo $(cat /site/index.html) /site/assets/* $PASSWORD"))
	}
	for build := 1; build <= 5; build++ {
		output := p.sh(t, job(build, projectPassword)+command)
		require.Equal(t, build > 1, strings.Contains(output, fmt.Sprintf(`will be deleted, because your copy lacks them: "assets/index-%d.js"`, build-1)))
		requireSite(build)
	}

	state := func() string { return p.containers(t) + p.Get("secret/blog-compose", ".metadata.resourceVersion") }
	before := state()
	require.Regexp(t, "nothing was changed: .*--accept 'lost-variable=PASSWORD'", p.sh(t, job(6, "")+"! "+command))
	require.Equal(t, before, state())
	requireSite(5)

	p.sh(t, "echo font >font; tar -cf - font | kubectl infra compose blog cp - web:/tmp; kubectl infra compose blog cp web:/tmp/font - | tar -xOf - | cmp - font")
	p.ssh(t, "echo font >/opt/fonts/sans")
	p.infra(t, "resize", "--memory=1536Mi")
	require.Equal(t, "font", p.in(t, "web", "cat /fonts/sans"))
}
