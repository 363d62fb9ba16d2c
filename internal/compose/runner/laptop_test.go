//go:build linux

package runner

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/compose/statedir"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

const (
	photoSize = 200 << 10
	// gallery mounts ./site and the volume db.
	gallery = `{volumes: {db: {name: compose_db}}, services: {
  web: {image: "app:1", restart: always, volumes: [{type: bind, source: /srv/compose/project/site, target: /site}]},
  db: {image: "app:2", restart: always, volumes: [{type: volume, source: db, target: /db}]}}}`
)

// laptop has a checkout whose mount ./site is large. It connects the real transfer to a guestModel.
type laptop struct {
	*pluginModel
	dir string
	// source is that of --import, or empty.
	source string
	input  io.Reader
	// subdirectory is that of --import-dir. replaces has the values of --replace-data, which are "db" and "./site".
	subdirectory string
	replaces     []string
	// atTerminal is true if the user can be asked, and agrees is the answer. onReport runs at each progress message.
	atTerminal, agrees bool
	onReport           func(step string)
	said               strings.Builder
}

// newLaptop returns a project whose guest has only its Secret.
func newLaptop(t *testing.T, imports bool) *laptop {
	l := &laptop{pluginModel: &pluginModel{guestModel: newGuest(t), before: func() {}}, dir: memoryDir(t), onReport: func(string) {}}
	l.file = spec{file: gallery, transfers: project.Transfers{Targets: []project.Target{{Path: "project/site", Version: 1, MinSize: photoSize}}}}
	for _, name := range []string{"a", "b", "2020/c"} {
		l.put(l.own(name), photo())
	}
	if imports {
		l.source = filepath.Join(l.dir, "db")
		l.put(l.source+"/base/rows", "rows")
		l.put(l.source+"/wal", "log")
		l.file.transfers.Targets = append(l.file.transfers.Targets, project.Target{Volume: "compose_db", VolumeKey: "db", Version: 1})
	}
	l.deliver(l.file.secret())
	return l
}

func movedIn(t *testing.T) *laptop {
	l := newLaptop(t, false)
	l.mustDeploy(rollout.Updated)
	return l
}

func photo() string {
	content := make([]byte, photoSize)
	_, _ = rand.Read(content) // It never fails.
	return string(content)
}

func (l *laptop) own(name string) string { return filepath.Join(l.dir, "site", name) }

func (l *laptop) volume(name string) string { return l.Path("/volumes/compose_db", name) }

func (l *laptop) Warn(message string) { fmt.Fprintln(&l.said, "Warning:", message) }

func (l *laptop) Report(step string, _, _ int64) {
	fmt.Fprintln(&l.said, step)
	l.onReport(step)
}

func (l *laptop) CanAsk() bool { return l.atTerminal || l.agrees }

func (l *laptop) Agrees(_ context.Context, question string) (bool, error) {
	fmt.Fprintln(&l.said, question)
	return l.agrees, nil
}

// sources returns what the flags and the checkout amount to. Without a large mount, ./site is a source only if it is replaced.
func (l *laptop) sources(targets []project.Target) (sources []*filecopy.Source) {
	for _, t := range targets {
		s := &filecopy.Source{Target: t, Path: l.own(""), Replace: slices.Contains(l.replaces, t.Name())}
		if t.IsImport() {
			s.Path, s.Input, s.Dir, s.Names = l.source, l.input, l.subdirectory, []string{"db"}
		}
		if s.Path != "" {
			sources = append(sources, s)
		}
	}
	if len(l.file.files) > 0 && slices.Contains(l.replaces, "./site") {
		sources = append(sources, &filecopy.Source{Target: project.Target{Path: "project/site"}, Path: l.own(""), Replace: true})
	}
	return sources
}

// tryDeploy packs l.file instead of a Compose file. Everything else is the plugin's own sequence.
func (l *laptop) tryDeploy() (rollout.State, error) {
	defer l.begin(rollout.Options{Kind: project.Deploy})()
	l.said.Reset()
	l.rollout.Files = filecopy.Copy{User: l, Sources: l.sources(l.file.transfers.Targets)}
	l.rollout.Files.MayDelete = func(ctx context.Context, d project.Deletion) (bool, error) { // The tests of the pipeline have the real rule.
		return l.Agrees(ctx, fmt.Sprintf("your copy lacks %d of the files", d.Count))
	}
	if err := l.rollout.PlanFiles(l.t.Context(), false); err != nil {
		return rollout.Observing, err
	}
	next := l.file
	next.transfers.Targets = l.rollout.Files.SetVersions(next.transfers.Targets)
	state, err := l.run(next.secret())
	if l.rollout.Deployed.ID() == next.secret().ID() {
		l.file = next
	}
	return state, err
}

// mustDeploy returns the output.
func (l *laptop) mustDeploy(want rollout.State) string {
	l.t.Helper()
	state, err := l.tryDeploy()
	require.NoError(l.t, err, l.output.String())
	require.Equal(l.t, want, state, l.said.String())
	return l.said.String() + l.output.String()
}

func (l *laptop) failToDeploy(message string) {
	l.t.Helper()
	_, err := l.tryDeploy()
	require.ErrorContains(l.t, err, message)
}

// copyTree gives a directory new inodes, as a restore or a checkout does.
func (l *laptop) copyTree(dir, preserved string) {
	output, err := exec.Command("sh", "-ec", `mv "$0" "$0.old"; cp -R --preserve="$1" "$0.old" "$0"; rm -r "$0.old"`, dir, preserved).CombinedOutput()
	require.NoError(l.t, err, "%s", output)
}

// contentsOf describes the files and the links of a directory, without the code under test.
func contentsOf(t *testing.T, dir string) string {
	var all strings.Builder
	require.NoError(t, filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return err
		}
		content, _ := os.Readlink(name)
		if info.Mode().IsRegular() {
			content = project.Digest([]byte(statedir.Text(name)))[:8]
		}
		stat := info.Sys().(*syscall.Stat_t)
		fmt.Fprintln(&all, strings.TrimPrefix(name, dir), info.Mode(), stat.Uid, stat.Gid, stat.Nlink, info.ModTime().UnixNano(), content)
		return nil
	}))
	return all.String()
}

// filesIn returns the contents of the regular files in a directory by their names.
func filesIn(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			files[name] = statedir.Text(filepath.Join(dir, name))
		}
		return err
	}))
	return files
}

func (l *laptop) requireCopy() {
	l.t.Helper()
	require.Equal(l.t, contentsOf(l.t, l.own("")), contentsOf(l.t, l.site("")))
}

func (l *laptop) requireHeld() {
	l.t.Helper()
	l.history = nil
	l.losePower()
	l.pass(20)
	require.NotContains(l.t, fmt.Sprint(l.history), "start")
	require.Equal(l.t, projectreport.Findings{{Cause: projectreport.DataMissing}}, l.report().Findings)
}
