//go:build linux

package runner

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/compose/statedir"
	"socialweb.computer/infra-apiserver/internal/compose/transfer"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

func TestLargeMountArrivesBeforeItsService(t *testing.T) {
	t.Parallel()
	l := newLaptop(t, false)
	l.put(l.own("caf\xe9\n"), "")
	require.NoError(t, os.Symlink("/etc/passwd", l.own("link")))
	require.NoError(t, os.Link(l.own("a"), l.own("also-a")))
	if os.Geteuid() == 0 {
		require.NoError(t, os.Chown(l.own("b"), 33, 34))
	}
	require.NoError(t, os.Chmod(l.own("b"), 0o750|fs.ModeSetgid))
	require.NoError(t, os.Chtimes(l.own("2020"), time.Time{}, time.Unix(1e9, 5)))
	l.requireHeld()

	l.onRun = func(*fakeContainer) { l.requireCopy() }
	l.mustDeploy(rollout.Updated)
	info, err := os.Stat(l.site("2020"))
	require.NoError(t, err)
	require.Equal(t, time.Unix(1e9, 5), info.ModTime())
	require.Empty(t, l.mustDeploy(rollout.Unchanged))
	require.NoDirExists(t, l.store().Spool(siteKey))
}

func TestLargeMountCanBeOneFile(t *testing.T) {
	t.Parallel()
	l := newLaptop(t, false)
	require.NoError(t, os.RemoveAll(l.own("")))
	require.NoError(t, os.MkdirAll(l.site(""), 0o755)) // --skip-mount of a released plugin has left it.
	for range 2 {
		l.put(l.own(""), photo())
		l.mustDeploy(rollout.Updated)
		l.requireCopy()
	}
}

func TestUpdateSendsOnlyChangedFiles(t *testing.T) {
	t.Parallel()
	l := movedIn(t)
	web, db := l.container("web").ID, l.container("db").ID
	overwrite(t, l.own("a"))
	require.NoError(t, os.Chmod(l.own("b"), 0o755))
	l.mustDeploy(rollout.Updated)
	l.requireCopy()
	require.InDelta(t, photoSize, l.sent, 2000)
	require.Equal(t, []project.Change{{Service: "web", Action: project.Recreate, Files: []string{"project/site"}}}, l.reviewed.Changes)
	require.NotEqual(t, web, l.container("web").ID)
	require.Equal(t, db, l.container("db").ID)

	l.copyTree(l.own(""), "mode")
	l.put(l.own(".DS_Store"), "view")
	require.Contains(t, l.mustDeploy(rollout.Unchanged), "Comparing")
	require.Empty(t, l.mustDeploy(rollout.Unchanged), "the guest remembers the times of the new checkout")
}

// overwrite changes a file in place, and keeps its size and its modification time.
func overwrite(t *testing.T, name string) {
	info, err := os.Stat(name)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(name, []byte(photo()), 0))
	require.NoError(t, os.Chtimes(name, time.Time{}, info.ModTime()))
}

func TestEveryWriteMakesALargeMountData(t *testing.T) {
	t.Parallel()
	restore := func(l *laptop) { l.copyTree(l.Path("/srv"), "all") }
	for name, write := range map[string]func(*laptop){
		"in place":         func(l *laptop) { overwrite(l.t, l.site("a")) },
		"before a restore": func(l *laptop) { overwrite(l.t, l.site("a")); restore(l) },
		"after a restore":  func(l *laptop) { restore(l); l.mustDeploy(rollout.Unchanged); overwrite(l.t, l.site("a")) },
		"new file":         func(l *laptop) { l.put(l.site("2021/d"), "new") },
		"deleted file":     func(l *laptop) { require.NoError(l.t, os.Remove(l.site("a"))) },
		"all files": func(l *laptop) {
			require.NoError(l.t, errors.Join(os.RemoveAll(l.site("")), os.Mkdir(l.site(""), 0o700)))
		},
		"lost index": func(l *laptop) { require.NoError(l.t, os.Truncate(l.store().IndexFile(siteKey), 100)) },
	} {
		t.Run(name, func(t *testing.T) {
			l := movedIn(t)
			write(l)
			data := contentsOf(t, l.site(""))
			require.NoError(t, os.RemoveAll(l.own("")))
			require.NoError(t, os.Symlink("site", l.own("")), "any read of this loop fails")
			require.Contains(t, l.mustDeploy(rollout.Unchanged), "Warning: ./site has changed in the guest")
			require.Equal(t, data, contentsOf(t, l.site("")))
		})
	}
}

func TestRestoreAndChmodAreNoWrites(t *testing.T) {
	t.Parallel()
	l := movedIn(t)
	l.move()
	l.copyTree(l.Path("/srv"), "all")
	require.Equal(t, project.Succeeded, l.settle().Outcome)
	require.NoError(t, os.Chmod(l.site("a"), 0o666))
	l.put(l.own("a"), "edited")
	l.mustDeploy(rollout.Updated)
	l.requireCopy()
	l.push("app:1")
	l.night(rollout.Updated)
}

func TestWriteDuringAnUpdateIsKept(t *testing.T) {
	t.Parallel()
	l := movedIn(t)
	l.put(l.own("a"), "edited")
	l.onStop = func(*fakeContainer) { l.put(l.site("a"), "saved") }
	l.failToDeploy("./site lacks your changes")
	require.Equal(t, "saved", statedir.Text(l.site("a")))
}

func TestProtectedFilesOfALargeMountStayUntilTheUserAgrees(t *testing.T) {
	t.Parallel()
	l := movedIn(t)
	all := contentsOf(t, l.site(""))
	require.NoError(t, os.RemoveAll(l.own("")))
	require.Contains(t, l.mustDeploy(rollout.Unchanged), "your copy lacks ./site")
	require.NoError(t, os.Mkdir(l.own(""), 0o755)) // The guest keeps its own mode.
	require.Contains(t, l.mustDeploy(rollout.Unchanged), "your copy lacks 3 of the files")

	released := spec{file: gallery, files: map[string]string{".gitkeep": ""}}
	require.Regexp(t, "your smaller copy is not used", l.deploy(released, project.Succeeded).Warnings)
	require.Equal(t, all, contentsOf(t, l.site("")))

	outside := memoryDir(t)
	l.put(outside+"/c", "unrelated")
	require.NoError(t, os.Symlink(outside, l.own("2020")))
	l.failToDeploy("its contents cannot be kept")
	l.agrees = true
	l.mustDeploy(rollout.Updated)
	l.requireCopy()
	require.FileExists(t, outside+"/c")
}

func TestRollbackKeepsALargeMountAndSaysSo(t *testing.T) {
	t.Parallel()
	l := newLaptop(t, false)
	l.deploy(spec{file: gallery, files: map[string]string{"a": "small"}}, project.Succeeded)
	for _, name := range []string{"grown", "again"} {
		l.put(l.own(name), name)
		l.mustDeploy(rollout.Updated)
		_, err := l.rollBack()
		require.NoError(t, err)
		require.Regexp(t, "does not return the earlier files of the large mount ./site", l.reviewed.Warnings)
		l.requireCopy()
		require.NotContains(t, l.mustDeploy(rollout.Updated), "Warning")
	}
}

func TestSmallMountWithDataIsNotReplacedByALargeCopy(t *testing.T) {
	t.Parallel()
	l := newLaptop(t, false)
	l.deploy(spec{file: gallery, files: map[string]string{"a": "small"}}, project.Succeeded)
	l.put(l.site("a"), "saved")
	require.Contains(t, l.mustDeploy(rollout.Updated), "Warning: ./site already has other files")
	require.Equal(t, "saved", statedir.Text(l.site("a")))
}

func TestNestedMountIsLeftAlone(t *testing.T) {
	t.Parallel()
	l := newLaptop(t, false)
	l.file.transfers.Targets[0].Nested = []string{"2020/db"}
	l.put(l.own("2020/db/rows"), "old")
	l.mustDeploy(rollout.Updated)
	require.NoFileExists(t, l.site("2020/db/rows"))
	l.put(l.site("2020/db/rows"), "saved")
	require.NoError(t, os.RemoveAll(l.own("2020")))
	l.agrees = true
	l.mustDeploy(rollout.Updated)
	l.put(l.own("2020"), "file")
	l.failToDeploy("another mount is below it")
	require.Equal(t, "saved", statedir.Text(l.site("2020/db/rows")))
}

func TestRemovedLargeMountIsSentAgain(t *testing.T) {
	t.Parallel()
	l := movedIn(t)
	l.stopUnit()
	require.NoError(t, os.RemoveAll(l.site("")))
	l.requireHeld()
	_, _, err := l.ComposeCommand(t.Context(), []string{"up"}, io.Discard)
	require.ErrorIs(t, err, errDataMissing)
	l.mustDeploy(rollout.Updated)
	l.requireCopy()
}

func TestSkippedMountKeepsItsKind(t *testing.T) {
	t.Parallel()
	g := newGuest(t)
	top := project.Placeholder{Path: "project/site", Mode: 0o770, UID: cmp.Or(os.Geteuid(), 1000)}
	_, err := g.beginDeploy(spec{file: gallery, transfers: project.Transfers{Placeholders: []project.Placeholder{top}}}.secret())
	require.ErrorContains(t, err, "the guest lacks the skipped file ./site")
	top.Mode |= fs.ModeDir
	g.deploy(spec{file: gallery, transfers: project.Transfers{Placeholders: []project.Placeholder{top}}}, project.Succeeded)
	created, err := filetree.Stat(g.site(""))
	require.NoError(t, err)
	require.Equal(t, []any{top.Mode, top.UID}, []any{created.Mode, created.UID})
}

// docker compose up creates a directory for a mounted file that a checkout lacks.
func TestEmptyDirectoryReplacesALargeFileOnlyAfterAConfirmation(t *testing.T) {
	t.Parallel()
	l := newLaptop(t, false)
	require.NoError(t, os.RemoveAll(l.own("")))
	l.put(l.own(""), photo())
	l.mustDeploy(rollout.Updated)
	require.NoError(t, errors.Join(os.Remove(l.own("")), os.Mkdir(l.own(""), 0o755)))
	require.Contains(t, l.mustDeploy(rollout.Unchanged), "your copy lacks 1 of the files")
	require.FileExists(t, l.site(""))
	l.put(l.own("a"), "new")
	l.failToDeploy("its contents cannot be kept")
	l.agrees = true
	l.mustDeploy(rollout.Updated)
	l.requireCopy()
}

func TestMountThatWasKeptAsDataMayBecomeEmpty(t *testing.T) {
	t.Parallel()
	l := newLaptop(t, false)
	l.deploy(spec{file: gallery, files: map[string]string{".gitkeep": ""}}, project.Succeeded)
	l.put(l.site("job"), "waiting")
	require.Contains(t, l.mustDeploy(rollout.Updated), "kept as data")
	require.NoError(t, os.Remove(l.site("job")))
	l.reboot()
	l.pass(20)
	l.requireGreen()
	require.Contains(t, l.mustDeploy(rollout.Unchanged), "kept as data")
	require.NoFileExists(t, l.site("a"))
}

func TestWarningNamesTheChangedFileAndTheRemedy(t *testing.T) {
	t.Parallel()
	l := movedIn(t)
	l.put(l.site("2020/c"), "edited")
	require.Regexp(t, `for example in "2020/c".*--replace-data './site'`, l.mustDeploy(rollout.Unchanged))
}

func TestFirstUploadContinuesWithASmallerCopyOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for _, instruct := range []func(*laptop){func(l *laptop) { l.agrees = true }, func(l *laptop) { l.replaces = []string{"./site"} }} {
		l := newLaptop(t, false)
		l.file.transfers.Targets[0].MinSize, l.cutAfter = 3*photoSize, photoSize
		l.failToDeploy("EOF")
		l.cutAfter = 0
		require.NoError(t, errors.Join(os.Remove(l.own("a")), os.Remove(l.own("b"))))
		l.failToDeploy("start with your present copy with --replace-data './site'")
		instruct(l)
		l.mustDeploy(rollout.Updated)
		l.requireCopy()
	}
}

func TestSparseFileStaysSparse(t *testing.T) {
	t.Parallel()
	l := newLaptop(t, false)
	require.NoError(t, os.Truncate(l.own("a"), 16<<20))
	l.space = func() (free, total int64) { return 512<<20 + 8<<20, 10 << 30 }
	l.mustDeploy(rollout.Updated)
	l.requireCopy()
	info, err := os.Stat(l.site("a"))
	require.NoError(t, err)
	require.Less(t, info.Sys().(*syscall.Stat_t).Blocks*512, int64(1<<20))
}

func TestUploadThatCannotFitTheHostIsRefusedAtOnce(t *testing.T) {
	t.Parallel()
	l := newLaptop(t, false)
	l.cutAfter = 2 * photoSize
	l.failToDeploy("EOF")
	s, target := &session{Runner: l.Runner}, l.file.transfers.Targets[0]
	_, err := s.handleTransfer(t.Context(), &project.Request{Operation: project.Begin, Target: target})
	require.NoError(t, err)
	_, err = s.handleTransfer(t.Context(), &project.Request{Operation: project.Send, Target: target, Room: 13 << 30, HostFree: new(int64(16 << 30))})
	require.ErrorIs(t, err, errHostFull)
	require.NoDirExists(t, l.store().Spool(siteKey, transfer.ContentsDir))
}
