package compose

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	guestproject "socialweb.computer/infra-apiserver/internal/guest/project"
)

func TestEachLostVariableIsNamed(t *testing.T) {
	const included = "}\ninclude: [db/compose.yaml]\nx-end: {"
	project := oneService(`environment: {A: "${A:-default}", B: "${B}", KEPT: "${KEPT}", EMPTY: "${EMPTY}", PASSED: , LITERAL: text, UNUSED: "${UNUSED}"},
 env_file: [web.env, {path: secret.env, required: false}]` + included)
	maps.Copy(project, files{
		".env": "A=1\nB=2\nKEPT=3\nEMPTY=\nPASSED=4\nUNUSED=5", "web.env": "MODE=fast\nOLD=1\nPASSWORD=changeme", "secret.env": "TOKEN=made-up\nPASSWORD=made-up",
		"db/compose.yaml": `services: {db: {image: db, environment: {KEY: "${DB_KEY:-changeme}"}}}`, "db/.env": "DB_KEY=made-up",
	})
	o := updating(t, project)
	edited := oneService(`environment: {KEPT: "${KEPT}", LITERAL: ""}, env_file: [web.env, secret.env, {path: never.env, required: false}]`)
	edited[".env"], edited["web.env"] = "KEPT=other", "MODE=slow"
	moved := oneService(`environment: {TOKEN: other}, env_file: [web.env, secret.env]`)
	moved["web.env"], moved["secret.env"] = "PASSWORD=made-up", "# Nothing is left."
	for name, row := range map[string]struct {
		changes files
		lost    []string
	}{
		"nothing changes":          {nil, nil},
		"unset and empty":          {files{".env": "B=\nKEPT=3\nUNUSED=5"}, []string{"A", "B", "PASSED"}},
		"in an included file":      {files{"db/.env": ""}, []string{"DB_KEY"}},
		"empty in an env_file":     {files{"secret.env": "TOKEN=\nPASSWORD=other"}, []string{"TOKEN"}},
		"an env_file is blank":     {files{"secret.env": "\r\n"}, []string{"PASSWORD", "TOKEN"}},
		"an ordinary day's edits":  {edited, nil},
		"the variables have moved": {moved, nil},
	} {
		next := maps.Clone(project)
		maps.Copy(next, row.changes)
		p, err := load(t, next, o)
		require.NoError(t, err)
		assert.ElementsMatch(t, row.lost, p.LostVariables(), name)
	}
}

func TestRenamedVolumeIsFoundWithoutAGuest(t *testing.T) {
	mounting := func(volume string) files {
		return oneService("volumes: ['" + volume + ":/data']}\nvolumes: {" + volume + ": {}")
	}
	p, err := load(t, mounting("new"), updating(t, mounting("old")))
	require.NoError(t, err)
	assert.Regexp(t, "web .* stays in the volume old", p.DisplacedVolumes(nil))
	imported, err := p.Import(&Settings{}, "new")
	require.NoError(t, err)
	assert.Empty(t, p.DisplacedVolumes([]guestproject.Target{imported}))
}

func TestProjectIsAnotherOneOnlyIfNothingRemains(t *testing.T) {
	project := func(services, volumes string) files {
		return files{"compose.yaml": "{services: {" + services + "}, volumes: {" + volumes + "}}", "app/Dockerfile": "FROM scratch", "other/Dockerfile": "FROM alpine"}
	}
	o := updating(t, project(`web: {image: "nginx:1", volumes: ["posts:/a"]}, api: {image: shop, build: app}`, "posts: {}"))
	for services, want := range map[string]bool{
		"proxy: {image: caddy}": true, "worker: {build: other}": true,
		"web: {image: caddy}": false, "proxy: {image: example.com/mirror/nginx:2}": false,
		"server: {build: {context: ., dockerfile: app/Dockerfile}}": false, "server: {image: shop, build: other}": false,
	} {
		p, err := load(t, project(services, ""), o)
		require.NoError(t, err)
		assert.Equal(t, want, p.IsAnother(), services)
	}
	p, err := load(t, project(`proxy: {image: caddy, volumes: ["posts:/b"]}`, "posts: {}"), o)
	require.NoError(t, err)
	assert.False(t, p.IsAnother())
	assert.Equal(t, []string{"the service api is removed", "the service web is removed"}, p.Differences())
	p, err = load(t, project("proxy: {image: caddy}", ""), Options{})
	require.NoError(t, err)
	assert.False(t, p.IsAnother(), "there is no deployed project")
}
