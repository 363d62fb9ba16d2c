package compose

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEachLostVariableIsNamed(t *testing.T) {
	project := oneService(`environment: {A: "${A:-default}", B: "${B}", KEPT: "${KEPT}", EMPTY: "${EMPTY}", PASSED: , LITERAL: text, UNUSED: "${UNUSED}"},
 env_file: [web.env, {path: secret.env, required: false}, {path: never.env, required: false}]`)
	project[".env"], project["web.env"], project["secret.env"] = "A=1\nB=2\nKEPT=3\nEMPTY=\nPASSED=4\nUNUSED=5", "MODE=fast\nOLD=1", "TOKEN=made-up"
	o := updating(t, project)
	edited := oneService(`environment: {KEPT: "${KEPT}", LITERAL: ""}, env_file: [web.env, secret.env, {path: never.env, required: false}]`)
	edited[".env"], edited["web.env"] = "KEPT=other", "MODE=slow"
	for name, row := range map[string]struct {
		changes files
		lost    []string
	}{
		"nothing changes":         {nil, nil},
		"unset and empty":         {files{".env": "B=\nKEPT=3\nUNUSED=5"}, []string{"A", "B", "PASSED"}},
		"empty in an env_file":    {files{"secret.env": "TOKEN="}, []string{"TOKEN"}},
		"an env_file is blank":    {files{"secret.env": "\r\n"}, []string{"TOKEN"}},
		"an ordinary day's edits": {edited, nil},
	} {
		next := maps.Clone(project)
		maps.Copy(next, row.changes)
		p, err := load(t, next, o)
		require.NoError(t, err)
		assert.ElementsMatch(t, row.lost, p.LostVariables(), name)
	}
}

func TestProjectIsAnotherOneOnlyIfNothingRemains(t *testing.T) {
	project := func(services, volumes string) files {
		return files{"compose.yaml": "{services: {" + services + "}, volumes: {" + volumes + "}}", "app/Dockerfile": "FROM scratch", "other/Dockerfile": "FROM alpine"}
	}
	o := updating(t, project(`web: {image: "nginx:1", volumes: ["posts:/a"]}, api: {build: app}`, "posts: {}"))
	for services, want := range map[string]bool{
		"proxy: {image: caddy}": true, "worker: {build: other}": true,
		"web: {image: caddy}": false, "proxy: {image: example.com/mirror/nginx:2}": false, "server: {build: app}": false,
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
