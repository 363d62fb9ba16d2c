package standalone

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/controller/notifier"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/testutil/testreceiver"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

func (m *machine) pluginFails(want string, args ...string) {
	m.Helper()
	out, code := m.tryPlugin(args...)
	require.Contains(m, out, want)
	require.Equal(m, 1, code)
}

// createBlog creates a guest with data and a Secret, takes a backup, and returns the output of create.
func (m *machine) createBlog(token string) string {
	m.writeToken(token)
	out := m.plugin("create", "blog", "--data", "/srv/blog", "--secret", "blog")
	m.plugin("exec", "blog", "--", "sh", "-c", "echo post >/srv/blog/post")
	m.plugin("backup", "blog")
	return out
}

func (m *machine) writeToken(token string) {
	require.NoError(m, atomicfile.WritePrivate(filepath.Join(m.data, "secrets", "blog", "token"), []byte(token)))
}

func (m *machine) saveKey() string {
	file := filepath.Join(m.TempDir(), "key")
	require.NoError(m, os.WriteFile(file, []byte(m.plugin("recovery-key", "export")), 0o600))
	return file
}

func TestRecover(t *testing.T) {
	t.Parallel()
	old, storage := newMachine(t), filepath.Join(t.TempDir(), "backups")
	old.setUpWithLocalGuests("--request-from", old.did())
	old.start()
	admin, err := clientcmd.BuildConfigFromFlags("", filepath.Join(old.data, adminKubeconfig))
	require.NoError(t, err)
	inbox := testreceiver.Start(t)
	clock, stopNotifier := testreceiver.RunNotifier(t, admin, notifier.Receivers{URLFile: inbox.URLFile})
	require.NotContains(t, old.plugin("status"), "recovery-key export", "no backup depends on the key yet")
	require.Regexp(t, "(?s)same disk as the guest.*recovery-key export", old.createBlog("token"))
	require.Regexp(t, "(?s)Warning: .*setup --backups.*Problem: .*RecoveryKeyNotExported.*recovery-key export", old.needsAttention())
	old.pluginFails("recovery-key export", "status")
	old.pluginFails("recovery-key export", "status", "blog")
	testwait.Until(t, "the message about the key", func() error {
		clock.Pass(t, time.Minute)
		if text := strings.Join(inbox.Take(), ""); !strings.Contains(text, "RecoveryKeyNotExported") {
			return fmt.Errorf("the messages are %q", text)
		}
		return nil
	})
	key := old.saveKey()
	require.NotContains(t, old.plugin("status"), "recovery-key export")
	clock.Pass(t, 15*time.Minute)
	require.Regexp(t, "Ended: .*RecoveryKeyNotExported", strings.Join(inbox.Take(), ""))
	stopNotifier()
	old.fails("the service is running", "setup", "--backups", storage)
	old.stop()
	require.Contains(t, old.run("setup", "--backups", storage), "default/blog/guest")
	require.NoDirExists(t, filepath.Join(old.data, "backups"))
	old.start()
	require.NotContains(t, old.plugin("create", "gone", "--data", "/srv/gone"), "recovery-key")
	old.plugin("exec", "gone", "--", "sh", "-c", "echo older >/srv/gone/file")
	older := regexp.MustCompile(`backed up as (\w+)`).FindStringSubmatch(old.plugin("backup", "gone"))[1]
	old.plugin("exec", "gone", "--", "sh", "-c", "echo newer >/srv/gone/file")
	old.plugin("delete", "gone")
	old.plugin("create", "plain")
	old.stop()

	m := newMachineAt(t, old.pds)
	m.setUpWithLocalGuests("--request-from", m.did())
	m.start()
	m.pluginFails("the backup storage has no backups", "recover", "--key", key)
	m.stop()
	require.Contains(t, m.run("setup", "--backups", storage), "kubectl-infra recover")
	m.start()
	own := m.saveKey()
	m.pluginFails("no recovery key opens the backups", "recover", "--key", own)
	m.pluginFails("still answers", "recover", "--key", key, "--old-installation-is-off")
	old.stopGuests()
	m.pluginFails("add --old-installation-is-off", "recover", "--key", key)
	m.pluginFails(`anything of "blgo"`, "recover", "blgo", "--key", key)
	for _, dir := range []string{"data", "secrets"} {
		path := filepath.Join(storage, "default", "blog", "guest", dir)
		require.NoError(t, os.Rename(path, path+".away"))
		m.pluginFails("is missing or corrupt", "recover", "--key", key, "--old-installation-is-off")
		require.NoError(t, os.Rename(path+".away", path))
	}
	require.Regexp(t, "(?s)blog +ran on your earlier machine.*gone +is left out.*is gone and has no backup", m.plugin("recover", "--key", key, "--dry-run"))
	require.Equal(t, m.read(own), m.plugin("recovery-key", "export"), "a key was imported")
	require.Contains(t, m.plugin("orphans"), "Guests of other installations")

	require.Contains(t, m.plugin("recover", "--key", key, "--old-installation-is-off"), "blog is ready")
	require.Equal(t, "post\ntoken", m.plugin("exec", "blog", "--", "cat", "/srv/blog/post", "/run/secrets/infra/token"))
	m.plugin("status")
	require.Contains(t, m.plugin("recover"), "already belongs to this installation")
	m.pluginFails("00000000", "recover", "gone", "--from=00000000")
	require.Contains(t, m.plugin("recover", "gone", "--from", older, "--old-installation-is-off"), "gone is ready")
	require.Equal(t, "older\n", m.plugin("exec", "gone", "--", "cat", "/srv/gone/file"))
}

// The user saves a key on the first day, and no other one. The second machine gets a guest before it is lost too.
func TestFirstKeyOutlastsTwoLosses(t *testing.T) {
	t.Parallel()
	m, storage := newMachine(t), filepath.Join(t.TempDir(), "backups")
	install := func() {
		m.setUpWithLocalGuests("--request-from", m.did(), "--backups", storage)
		m.start()
	}
	install()
	m.createBlog("token")
	key := m.saveKey()
	loseAndRecover := func() {
		m.stop()
		m.stopGuests()
		m = newMachineAt(t, m.pds)
		install()
		require.Contains(t, m.plugin("recover", "--key", key, "--old-installation-is-off"), "Keep your recovery key")
	}

	loseAndRecover()
	require.NotContains(t, m.plugin("create", "wiki", "--data", "/srv/wiki"), "recovery-key")
	m.plugin("exec", "wiki", "--", "sh", "-c", "echo page >/srv/wiki/page")
	m.plugin("backup", "wiki")
	require.Regexp(t, `blog +would return .*\n +wiki +would return .*\nThe rehearsal has read`, m.plugin("recover", "--dry-run", "--key", key))
	wrong := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(wrong, []byte(recovery.FormatKeys([][]byte{make([]byte, 32)})), 0o600))
	m.pluginFails("would not return: blog, wiki", "recover", "--dry-run", "--key", wrong)

	loseAndRecover()
	require.Equal(t, "post\ntoken", m.plugin("exec", "blog", "--", "cat", "/srv/blog/post", "/run/secrets/infra/token"))
	// The guests keep their logins after the key of new guests has changed.
	require.Contains(t, m.plugin("recover", "--key", key, "--new-key"), "still opens the repositories blog/guest, wiki/guest")
	require.Equal(t, "page\n", m.plugin("exec", "wiki", "--", "cat", "/srv/wiki/page"))
	require.NoError(t, os.RemoveAll(filepath.Join(storage, "default", "wiki", "guest", "data")))
	m.pluginFails("would not return: wiki", "recover", "--dry-run", "--key", key)
	require.Contains(t, m.plugin("create", "notes", "--data", "/srv/notes"), "recovery-key export", "a rehearsal is no export")
}

func TestRebuildEndsTheReceiptsOfLostGuests(t *testing.T) {
	t.Parallel()
	old := newMachine(t)
	old.setUpWithLocalGuests("--request-from", old.did())
	old.start()
	old.plugin("create", "web")
	old.stop()
	old.stopGuests()
	m := newMachineAt(t, old.pds)
	m.setUpWithLocalGuests("--request-from", m.did())
	m.start()
	m.pluginFails("--report-lost", "rebuild", "--offer", name, "--timeout=2s")
	require.Contains(t, m.plugin("rebuild", "--offer", name, "--report-lost"), "is lost")
	testwait.Until(t, "the end of the offer's problem", func() error {
		if out, _ := m.tryPlugin("status"); strings.Contains(out, "computeoffer") || strings.Contains(out, "manageddeployment") {
			return errors.New(out)
		}
		return nil
	})
}

func TestRestoreUsesNewerSecrets(t *testing.T) {
	t.Parallel()
	m, file := newMachine(t), filepath.Join(t.TempDir(), "backup")
	m.setUpWithLocalGuests("--request-from", m.did())
	m.start()
	m.createBlog("first")
	m.run("backup", file)
	m.writeToken("second")
	m.stop() // The next start reads the Secret at once.
	m.start()
	testwait.Until(t, "a backup follows the delivery", func() error {
		if list := m.plugin("backups", "blog", "--no-headers"); !strings.Contains(strings.Split(list, "\n")[0], "Scheduled") {
			time.Sleep(time.Second)
			return errors.New(list)
		}
		return nil
	})
	m.stop()
	require.NotContains(t, m.run("restore", file), "Replaced the Secret")

	secrets, backups := filepath.Join(m.data, "secrets"), filepath.Join(m.data, "backups")
	token := filepath.Join(secrets, "blog", "token")
	require.NoError(t, os.RemoveAll(secrets))
	require.Contains(t, m.run("restore", file), "Replaced the Secret blog")
	require.Equal(t, "second", m.read(token))

	// The guests' backups arrive after the restore.
	require.NoError(t, errors.Join(os.RemoveAll(secrets), os.Rename(backups, backups+".away")))
	require.Contains(t, m.run("restore", file), "--newer-secrets")
	require.Equal(t, "first", m.read(token))
	require.NoError(t, errors.Join(os.RemoveAll(backups), os.Rename(backups+".away", backups)))
	m.run("restore", file, "--newer-secrets")
	require.Equal(t, "second", m.read(token))
}
