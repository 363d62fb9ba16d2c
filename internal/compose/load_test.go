package compose

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	guestproject "socialweb.computer/infra-apiserver/internal/guest/project"
)

type files map[string]string

// load writes a project into a new directory, and loads it. A name may start with ../.
func load(t *testing.T, project files, o Options) (*Project, error) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "My_App")
	for name, content := range project {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	}
	t.Chdir(dir)
	if filepath.VolumeName(os.Getenv("PWD")) != "" { // go test sets PWD, and Chdir does not update it on Windows.
		t.Setenv("PWD", "")
	}
	return Load(t.Context(), o)
}

// pack returns a project, its bundle and the files of its archive.
func pack(t *testing.T, project files, o Options, s Settings) (*Project, *Bundle, files) {
	t.Helper()
	p, err := load(t, project, o)
	require.NoError(t, err)
	b, err := p.Bundle(s)
	require.NoError(t, err)
	zipped, err := gzip.NewReader(bytes.NewReader(b.archive))
	require.NoError(t, err)
	packed, archive := files{}, tar.NewReader(zipped)
	for h, err := archive.Next(); err == nil; h, err = archive.Next() {
		content, err := io.ReadAll(archive)
		require.NoError(t, err)
		packed[h.Name] = string(content)
	}
	return p, b, packed
}

func oneService(attributes string) files {
	return files{"compose.yaml": "services:\n  web: {image: nginx, " + attributes + "}\n"}
}

// field returns a value of the resolved project as JSON.
func field(t *testing.T, packed files, path ...string) string {
	t.Helper()
	var value any
	require.NoError(t, json.Unmarshal([]byte(packed["compose.json"]), &value))
	for _, key := range path {
		value = value.(object)[key]
	}
	text, err := json.Marshal(value)
	require.NoError(t, err)
	return string(text)
}

var wholeProject = files{
	"compose.yaml": `version: "3.8"
include: [parts/db.yaml]
x-common: &common {restart: always}
services:
  web:
    <<: *common
    image: example.com/web:${TAG}
    env_file: web.env
    environment: {PRICE: "$$5", FROM_SHELL: }
    ports: ["8080:80", "53:53/udp"]
    volumes: ["./conf:/conf:ro", "./conf/inner:/inner", "${PWD}/data:/data", "../shared:/shared", "/srv/media:/media", "/etc/localtime:/etc/localtime:ro", "/cache"]
    devices: ["/dev/fuse"]
    secrets: [token]
  tool: {image: busybox, profiles: [tools]}
  built: {build: ., profiles: [tools]}
secrets:
  token: {environment: TOKEN}
`,
	"compose.override.yaml": "services:\n  web: {labels: {from: override}}\n",
	"parts/db.yaml":         "services:\n  db: {image: postgres, env_file: db.env, volumes: [\"./init.sql:/init.sql\", \"db:/db\"]}\nvolumes:\n  db:\n",
	"parts/db.env":          "POSTGRES_PASSWORD='pa$$word'\n",
	".env":                  "TAG=1.2\nTOKEN=the-token\nUNUSED=not-uploaded\n",
	"web.env":               "MODE=production\n",
}

func withMounts(project files) files {
	all := files{"parts/init.sql": "SELECT 1", "conf/a": "a", "conf/inner/b": "b", "../shared/c": "c"}
	maps.Copy(all, project)
	return all
}

func TestProjectIsResolvedForTheGuest(t *testing.T) {
	t.Setenv("FROM_SHELL", "shell-value")
	p, b, packed := pack(t, withMounts(wholeProject), Options{}, Settings{})
	assert.Equal(t, "my-app", p.Name)
	assert.Equal(t, []Port{{Service: "web", Number: 8080}}, p.Ports)
	assert.Equal(t, []string{"/old", root, dockerVolumes, "/srv/media"}, p.DataPaths([]string{"/old", "/srv/media/photos"}))
	assert.Equal(t, "db server 1 postgres:latest postgres \nweb server 1 example.com/web:1.2 example.com/web \n", packed["services"])
	assert.JSONEq(t, `{"MODE": "production", "PRICE": "$$5", "FROM_SHELL": "shell-value"}`, field(t, packed, "services", "web", "environment"))
	assert.JSONEq(t, `{"POSTGRES_PASSWORD": "pa$$$$word"}`, field(t, packed, "services", "db", "environment"))
	assert.JSONEq(t, `{"from": "override"}`, field(t, packed, "services", "web", "labels"))
	assert.JSONEq(t, `["/dev/fuse:/dev/fuse:rwm"]`, field(t, packed, "services", "web", "devices"))
	assert.JSONEq(t, `["tools"]`, field(t, packed, "services", "tool", "profiles"))
	assert.JSONEq(t, `"compose_db"`, field(t, packed, "volumes", "db", "name"))
	assert.JSONEq(t, `"/srv/compose/inline/secret-token"`, field(t, packed, "secrets", "token", "file"))
	assert.Contains(t, packed["compose.json"], `"source": "`+guestproject.AnonymousVolume("web", "/cache"))
	assert.Contains(t, packed["mounts"], " - project/data\n")
	assert.Subset(t, packed, files{
		"files/project/conf/a": "a", "files/project/conf/inner/b": "b", "files/project/parts/init.sql": "SELECT 1",
		"files/parent-1/shared/c": "c", "files/inline/secret-token": "the-token",
	})
	assert.Subset(t, b.Values, []string{"the-token", "pa$$word", "shell-value", "production"})
	assert.NotContains(t, fmt.Sprint(packed), "not-uploaded")
	assert.NotContains(t, fmt.Sprint(packed), p.model.WorkingDir)
	assert.Regexp(t, `(?s)UDP ports of the service web.*service built, whose profile is not active`, strings.Join(p.Warnings, "\n"))
}

func TestRevisionDependsOnlyOnTheContents(t *testing.T) {
	revision := func(project files, s Settings) string {
		_, b, _ := pack(t, withMounts(project), Options{}, s)
		return b.Revision()
	}
	clean, saved := revision(wholeProject, Settings{}), files{}
	for name, content := range wholeProject {
		saved[name] = "\ufeff" + strings.ReplaceAll(content, "\n", "\r\n")
	}
	assert.Equal(t, clean, revision(saved, Settings{}))
	assert.NotEqual(t, clean, revision(wholeProject, Settings{Pull: "token"}))
	saved["conf/a"] = "edited"
	assert.NotEqual(t, clean, revision(saved, Settings{}))
}

func TestBadProjects(t *testing.T) {
	for want, project := range map[string]files{
		"there is no compose.yaml":                        {"other": ""},
		"correct build.dockerfile":                        {"compose.yaml": "services: {web: {build: .}}"},
		"KEY is missing a value; set it in .env":          oneService(`environment: {KEY: "${KEY:?}"}`),
		"service web: env file":                           oneService("env_file: missing.env"),
		"service web: ./missing does not exist":           oneService("volumes: [{type: bind, source: ./missing, target: /a, bind: {create_host_path: false}}]"),
		`service web: invalid image "nginx:"`:             {"compose.yaml": `services: {web: {image: "nginx:${UNSET}"}}`},
		`invalid image "x' y"`:                            {"compose.yaml": `services: {web: {image: "x' y"}}`},
		"port is not a known attribute":                   oneService("port: 80"),
		"remove pull_policy: never":                       oneService("pull_policy: never"),
		"invalid platform":                                oneService(`platform: "a b"`),
		"invalid path":                                    oneService(`volumes: ["./a\nb:/a"]`),
		"does not know services.web.post_start":           oneService("post_start: [{command: ls}]"),
		"port 22 of the guest is for logins":              oneService(`ports: ["22:22"]`),
		"service b: the service a also publishes port 80": {"compose.yaml": `services: {a: {image: a, ports: ["80:1"]}, b: {image: b, ports: ["80:2"]}}`},
		"no service is enabled":                           oneService("profiles: [off]"),
		"line 2: unterminated quoted value":               {"compose.yaml": "services: {}", ".env": "A='my-password\n"},
		"an absolute path refers to the guest":            oneService("volumes: [" + os.Args[0] + ":/a]"),
		"the secret key is external":                      {"compose.yaml": "services: {a: {image: a, secrets: [key]}}\nsecrets: {key: {external: true}}"},
	} {
		_, err := load(t, project, Options{})
		require.ErrorContains(t, err, want)
		assert.NotContains(t, err.Error(), "my-password")
	}
}

func TestOneShots(t *testing.T) {
	const dependent = "}\n  app: {image: a, restart: always, depends_on: "
	for attributes, want := range map[string]bool{
		"command: ls": true, `restart: "no"`: true, `restart: "on-failure:3"`: true,
		"": false, "restart: always": false, `ports: ["80:80"]`: false, "command: ls, healthcheck: {test: ls}": false,
		"command: ls" + dependent + "[web]":                                               false,
		`restart: "no"` + dependent + "[web]":                                             true,
		"expose: [80]" + dependent + "{web: {condition: service_completed_successfully}}": true,
	} {
		_, _, packed := pack(t, oneService(attributes), Options{}, Settings{})
		assert.Equal(t, want, strings.Contains(packed["services"], "web one-shot"), attributes)
	}
}

// A change of these scripts would replace every guest at the next apply of a dry run's output.
func TestStubsDoNotChange(t *testing.T) {
	assert.Equal(t, "6716809557e865e3", guestproject.Digest([]byte(Prepare + UserData))[:16])
}

func TestSearchesParentsOnlyWithoutAFileOfItsOwn(t *testing.T) {
	for name, want := range map[string]bool{"../compose.yaml": true, "docker-compose.yml": false} {
		dir := filepath.Join(t.TempDir(), "bin")
		require.NoError(t, os.Mkdir(dir, 0o700))
		t.Chdir(dir)
		require.NoError(t, os.WriteFile(name, nil, 0o600))
		require.Equal(t, want, new(Options).SearchesParents())
		require.False(t, (&Options{Files: []string{name}}).SearchesParents())
	}
}
