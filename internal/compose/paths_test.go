package compose

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// updating returns the options for an update of a project.
func updating(t *testing.T, deployed files) Options {
	t.Helper()
	_, b, _ := pack(t, deployed, Options{}, Settings{})
	return Options{Deployed: func(string) (*Bundle, error) { return Open(b.archive) }}
}

// mountOf returns a project with one mount, and some files.
func mountOf(mount string, names ...string) files {
	project := oneService("volumes: ['" + mount + "']")
	for _, name := range names {
		project[name] = "content"
	}
	return project
}

func warningsOf(t *testing.T, project files, o Options) string {
	t.Helper()
	p, err := load(t, project, o)
	require.NoError(t, err)
	return strings.Join(p.Warnings, "\n")
}

func TestAbsoluteMountsReferToTheGuest(t *testing.T) {
	for written, want := range map[string]string{
		"/": "/", "/srv/db": "/srv/db", "/var/run/docker.sock": "/var/run/docker.sock", "//var/run/docker.sock": "/var/run/docker.sock",
		`/mnt/a\b`: `/mnt/a\b`,
	} {
		p, _, packed := pack(t, mountOf(written+":/target"), Options{}, Settings{})
		assert.Equal(t, want, p.model.Services["web"].Volumes[0].Source)
		assert.Empty(t, packed["mounts"], written)
	}
}

func TestPWDIsTheProjectOnWindows(t *testing.T) {
	if runtime.GOOS != "windows" {
		t.Skip("Elsewhere, the shell sets PWD.")
	}
	t.Setenv("COMPOSE_CONVERT_WINDOWS_PATHS", "1")
	for _, pwd := range []string{"", "/c/Users/me/app"} {
		t.Setenv("PWD", pwd)
		project := oneService(`volumes: ["${PWD}/data:/data", "${LOGS}:/logs"]`)
		project[".env"] = "LOGS=${PWD}/logs"
		project["data/file"] = ""
		assert.Empty(t, warningsOf(t, project, Options{}))
		t.Chdir("data")
		p, err := Load(t.Context(), Options{})
		require.NoError(t, err)
		assert.Equal(t, []string{"project/data", "project/logs"}, p.services[0].uploads)
	}
	require.NoError(t, os.Unsetenv("PWD"))
	project := mountOf("${PWD}/data:/data")
	project[".env"] = "PWD=./own"
	_, _, packed := pack(t, project, Options{}, Settings{})
	assert.Contains(t, packed["mounts"], " project/own/data\n")
}

// On Windows, a released plugin packs /srv/db exactly as it packs ./srv/db.
func TestDataAtAnEarlierPathIsNotLeftBehind(t *testing.T) {
	const both = "./srv/db:/other', '"
	device := func(source string) files {
		return oneService("volumes: ['db:/db']}\nvolumes: {db: {driver_opts: {o: bind, device: " + source + "}}")
	}
	for _, c := range []struct{ deployed, next files }{
		{mountOf("./srv/db:/db"), mountOf("/srv/db:/db")},
		{mountOf("./srv/db:/db"), mountOf("/srv/db/:/moved")},
		{mountOf("./srv/db:/db:ro", "srv/db/file"), mountOf("/srv/db:/db:ro")},
		{mountOf(both + "./srv/db:/db"), mountOf(both + "/srv/db:/db")},
		{device("./srv/db"), device("/srv/db")},
	} {
		_, err := load(t, c.next, updating(t, c.deployed))
		assert.Regexp(t, `/srv/compose/project/srv/db.*write \./srv/db`, err, c.next)
	}
	for deployed, next := range map[string]string{
		"./srv/db:/db":       "./srv/db:/db",
		"./srv/db:/other":    both + "/srv/db:/db",
		both + "/srv/db:/db": "/srv/db:/db",
	} {
		assert.NotContains(t, warningsOf(t, mountOf(next), updating(t, mountOf(deployed))), root)
	}
	for _, mount := range []string{"/:/host", "/var/run/docker.sock:/docker.sock", "/mnt/music:/music:ro"} {
		assert.Contains(t, warningsOf(t, mountOf(mount), updating(t, mountOf("."+mount))), "remain in /srv/compose/project")
	}
}

func TestDataBelowAConvertedDriveIsNotLeftBehind(t *testing.T) {
	if runtime.GOOS != "windows" {
		t.Skip("Only Windows has drives.")
	}
	p, err := load(t, mountOf("${PWD}/data:/data"), Options{})
	require.NoError(t, err)
	drive, rest, _ := strings.Cut(filepath.ToSlash(p.model.WorkingDir), ":")
	for _, prefix := range []string{"./", "./cygdrive/"} {
		old := prefix + strings.ToLower(drive) + rest + "/data"
		o := updating(t, mountOf(old+":/data"))
		o.Files = []string{p.files[0].Filename}
		_, err = Load(t.Context(), o)
		assert.ErrorContains(t, err, "write "+old+" instead")
	}
}

func TestBackslashesSeparateDirectories(t *testing.T) {
	const attributes = `build: {context: './app', dockerfile: 'docker/file'}, env_file: './conf/env', pull_policy: build,
    volumes: ['./conf:TARGET1', '../shared:TARGET2', '${PWD}/data:TARGET3']`
	var revisions []string
	for _, separator := range []string{"/", `\`} {
		project := withMounts(oneService(strings.NewReplacer("/", separator, "TARGET", "/target").Replace(attributes)))
		project["app/docker/file"] = "FROM scratch"
		project["conf/env"] = "A=1"
		p, b, _ := pack(t, project, Options{}, Settings{})
		require.NoError(t, p.Skip(&Settings{}, []string{`.\conf`}))
		revisions = append(revisions, b.Revision())
	}
	assert.Equal(t, revisions[0], revisions[1])
}

func TestPathsOfAnotherComputerAreRefused(t *testing.T) {
	for _, source := range []string{`Q:\dir`, "q:/dir", `\\.\pipe\absent`} {
		_, err := load(t, mountOf(source+":/dir"), Options{})
		assert.ErrorContains(t, err, "use a relative path", source)
	}
}

func TestDeployedPathsOfWindowsKeepTheirPlace(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not allow these names.")
	}
	for _, source := range []string{`.\data`, `C:\data`} {
		o := updating(t, mountOf(source+":/data", source+"/file"))
		p, _, packed := pack(t, mountOf(source+":/data", "data/file"), o, Settings{})
		assert.Contains(t, packed["mounts"], " - project/"+source+"\n")
		assert.Contains(t, strings.Join(p.Warnings, "\n"), "is a Windows path")
	}
}

func TestDifferenceInCaseIsNamed(t *testing.T) {
	project := mountOf("./Conf/Site:/conf", "conf/site/file")
	_, err := load(t, project, Options{})
	if _, missing := os.Stat("Conf"); missing == nil {
		t.Skip("The file system ignores case.")
	}
	const want = "./Conf/Site does not exist, but conf/site does"
	require.ErrorContains(t, err, want)
	assert.Contains(t, warningsOf(t, project, updating(t, mountOf("./Conf/Site:/conf"))), want)
	assert.Empty(t, warningsOf(t, mountOf("./Conf/other:/conf", "conf/site/file"), Options{}))
}
