package compose

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// layers returns a project in which each service depends on all services of the layer below it.
func layers(depth, width int) files {
	lines, below := []string{"services:"}, []string{}
	for layer := range depth {
		var names []string
		for i := range width {
			names = append(names, fmt.Sprintf("s%d-%d", layer, i))
			lines = append(lines, fmt.Sprintf("  %s: {image: nginx, depends_on: [%s]}", names[i], strings.Join(below, ", ")))
		}
		below = names
	}
	return files{"compose.yaml": strings.Join(lines, "\n")}
}

func TestInputBeyondALimitIsRefused(t *testing.T) {
	service, huge := oneService("")["compose.yaml"], strings.Repeat("#", 5<<20)
	doubling, long := "A=xxxxxxxx\n"+strings.Repeat("A=$A$A\n", 34), strings.Repeat("x", 100_000)
	for name, c := range map[string]struct {
		project files
		want    string
	}{
		"large file":         {files{"compose.yaml": service + huge}, "larger than the limit of 4 MiB"},
		"large .env":         {files{"compose.yaml": service, ".env": huge}, "larger than the limit of 4 MiB"},
		"large env_file":     {files{"compose.yaml": oneService("env_file: a")["compose.yaml"], "a": huge}, "larger than the limit of 4 MiB"},
		"doubling .env":      {files{"compose.yaml": service, ".env": doubling}, "expand to more than 16 MiB"},
		"doubling env_file":  {files{"compose.yaml": oneService("env_file: a")["compose.yaml"], "a": doubling}, "expand to more than 16 MiB"},
		"repeated variable":  {files{"compose.yaml": service + "x-a: " + strings.Repeat("$A", 3000), ".env": "A=" + long}, "expand to more than 16 MiB"},
		"aliases":            {oneService("hostname: &a " + long + ", command: [" + strings.Repeat("*a, ", 3000) + "]"), "expand to more than 16 MiB"},
		"nesting":            {files{"compose.yaml": service + "x-a: " + strings.Repeat("[", 3000) + strings.Repeat("]", 3000)}, "line 3 of compose.yaml: values are nested"},
		"dependencies":       {layers(30, 2), "depends_on forms more than 200000 chains"},
		"included file":      {files{"compose.yaml": "include: [a/b.yaml]", "a/b.yaml": "include: [{path: [c.yaml]}]", "a/c.yaml": layers(30, 2)["compose.yaml"]}, "chains"},
		"extended file":      {files{"compose.yaml": oneService("extends: {file: a, service: web}")["compose.yaml"], "a": service + huge}, "larger than the limit"},
		"included .env":      {files{"compose.yaml": "include: [a/b.yaml]", "a/b.yaml": service, "a/.env": doubling}, "expand to more than 16 MiB"},
		"included env_file":  {files{"compose.yaml": "include: [{path: a/b.yaml, env_file: c}]", "a/b.yaml": service, "c": huge}, "larger than the limit"},
		"variable in a path": {files{"compose.yaml": "include: ['${UNSET_NAME:-a}.yaml']", "a.yaml": service + huge}, "larger than the limit"},
		"override elsewhere": {files{"compose.yaml": service, "a/b.yaml": "include: [c.yaml]", "c.yaml": huge, ".env": "COMPOSE_PATH_SEPARATOR=,\nCOMPOSE_FILE=compose.yaml,a/b.yaml"}, "larger than the limit"},
		"label_file":         {files{"compose.yaml": oneService("label_file: a")["compose.yaml"], "a": doubling}, "expand to more than 16 MiB"},
		"cycle":              {oneService("depends_on: [web]"), "cycle"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := load(t, c.project, Options{})
			require.ErrorContains(t, err, c.want)
		})
	}
}

func TestLimitsApplyToAPipe(t *testing.T) {
	service := oneService("profiles: [a]")["compose.yaml"]
	_, deployed, _ := pack(t, oneService("profiles: [a]"), Options{Profiles: []string{"a"}}, Settings{})
	for want, content := range map[string]string{
		"larger than the limit of 4 MiB": service + strings.Repeat("#", 5<<20) + "\n---\n" + service,
		"values are nested":              service + "x-a: " + strings.Repeat("[", 200) + strings.Repeat("]", 200),
		"more than 200000 chains":        layers(17, 2)["compose.yaml"],
	} {
		pipeToStdin(t, content)
		_, err := load(t, files{"README": ""}, Options{Files: []string{"-"}, Deployed: func(string) (*Bundle, error) { return deployed, nil }})
		require.ErrorContains(t, err, want)
	}
}

func TestLargeOrdinaryProjectIsWithinTheLimits(t *testing.T) {
	_, err := load(t, layers(4, 12), Options{})
	require.NoError(t, err)
}
