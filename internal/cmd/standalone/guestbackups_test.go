package standalone

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

func TestBackupDirMustNotMixWithOtherData(t *testing.T) {
	for dir, want := range map[string]string{
		"": "", "/mnt/disk/backups": "", "/data/backups": "", "/data-backups": "", "/data/etcd-guests": "",
		"backups":               "must be an absolute path",
		"/data/":                "uses /data for other data",
		"/data/etcd/backups":    "uses /data/etcd for other data",
		"/data/x/../secrets/db": "uses /data/secrets for other data",
		"/data/qemu":            "uses /data/qemu for other data",
	} {
		err := (&Config{Account: "did:web:example.com", DataDir: "/data", BackupDir: dir, Request: &Request{}}).validate()
		if want == "" {
			require.NoError(t, err, dir)
		} else {
			require.ErrorContains(t, err, want, dir)
		}
	}
}

// The service has created its backup directory, which contains a guest's backup. The backup command
// must omit that directory, and the restore command must leave it unchanged.
func TestBackupAndRestoreLeaveGuestsBackupsAlone(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request"))
	m.start()
	dir := filepath.Join(m.data, "backups")
	require.DirExists(t, dir)
	m.stop()
	snapshot, file := filepath.Join(dir, "default", "web", "main", "snapshots", "1"), filepath.Join(t.TempDir(), "backup")
	require.NoError(t, atomicfile.WritePrivate(snapshot, []byte("before")))

	require.Contains(t, m.run("backup", file), "Copy "+dir+" separately")
	b, err := readBackup(file)
	require.NoError(t, err)
	require.NotContains(t, strings.Join(slices.Collect(maps.Keys(b.Files)), " "), "backups")

	require.NoError(t, atomicfile.WritePrivate(snapshot, []byte("after")))
	require.NotContains(t, m.run("restore", file), "copy their backups")
	require.Equal(t, "after", m.read(snapshot))
	require.NoError(t, os.RemoveAll(dir))
	require.Contains(t, m.run("restore", file), "copy their backups to "+dir)
	require.Contains(t, m.run("restore", file), "disable the service there")
}

// The configured directory is on a volume that is not mounted. The service must start without
// creating the directory, and the status command must report the directory.
func TestMissingBackupDirIsNotCreated(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request"))
	dir := filepath.Join(t.TempDir(), "backups")
	m.edit("dataDir:", "backupDir: "+dir+"\ndataDir:")
	m.start()
	require.NoDirExists(t, dir)
	require.Contains(t, m.needsAttention(), "Problem: "+dir+": no such file or directory: mount its volume")
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.Contains(t, m.run("status"), "is backed up to "+dir)
	require.NotContains(t, m.run("status"), "this machine's disk")
	require.NoError(t, os.Mkdir(filepath.Join(dir, "default"), 0o700))
	require.Contains(t, m.run("status"), "this machine's disk")

	m.edit("dataDir:", "backupS3Config: "+t.TempDir()+"\ndataDir:")
	require.Contains(t, m.needsAttention(), "url is missing or empty")
}

func TestHyphenMeansStandardInputOrOutput(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request"))
	m.start()
	m.stop()
	var stdout, stderr bytes.Buffer
	run := func(args ...string) error {
		cmd := m.cli().newCommand()
		cmd.SetArgs(args)
		cmd.SetOut(&stdout)
		cmd.SetErr(&stderr)
		return cmd.ExecuteContext(t.Context())
	}
	require.NoError(t, run("backup", "-", "--config", m.config))
	require.Contains(t, stderr.String(), "Keep it secret")
	require.NoError(t, m.do(t.Context(), &testbinary.Buffer{}, stdout.String(), "restore", "-"))
	require.NoError(t, m.do(t.Context(), &testbinary.Buffer{}, m.pds.Accounts[0].Password+"\n", "login", "--password-file", "-"))
	m.fails("standard input is damaged or not a backup", "restore", "-")
	require.ErrorContains(t, run("kubeconfig", "--config", "-"), "specify a file")
	require.NoFileExists(t, "-")
}
