//go:build e2e

package backups

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testrestic"
	"socialweb.computer/infra-apiserver/internal/testutil/tests3"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// withSecret makes an entry of spec.backups use the Secret "backups".
const withSecret = `"secretRef": {"name": "backups"},`

// setSecret sets a key of the standalone service's Secret "backups".
func (r requester) setSecret(key, value string) { r.WriteFile("data/secrets/backups/"+key, value) }

// stage ends an Infra's guest after a final backup.
func (r requester) stage(infra string) {
	r.t.Helper()
	r.Run(r.t, "infra", "stage", infra, "front", "--yes")
	r.Await("infra/"+infra, ".status.contracts[0].phase", "Staged")
}

// requireWaiting waits until the Infra "web" reports why its data cannot be restored. No guest may
// have claimed the backups or received its user data.
func (r requester) requireWaiting(reason string) {
	r.t.Helper()
	r.Await("infra/web", reasonOf(v1alpha1.ConditionRestored), reason)
	const held = `.items[?(@.status.phase=="Held")]`
	require.Empty(r.t, r.Get("computecontracts", held+".status.data.generation"))
	require.NotEqual(r.t, v1alpha1.ReasonConfigured, r.Get("computecontracts", held+reasonOf(v1alpha1.ConditionConfigured)))
}

// A contract has backups. Its storage is then missing, empty, and opened with a wrong password. The
// new guest must wait in each case, and must get its data when the storage is correct again.
func TestWrongStorageNeverYieldsAnEmptyGuest(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startHost(0)
	w.startStandalone(w.hostDIDs())
	w.setSecret("password", "correct horse")
	w.createNotes("web", "", withSecret)
	g := w.awaitGuest("web", guest{})
	w.note("web", "one")
	w.stage("web")

	dir := filepath.Join(w.DataDir(), "backups")
	require.NoError(t, os.Rename(dir, dir+".unmounted"))
	w.Run(t, "infra", "request", "web", "front")
	w.requireWaiting(v1alpha1.ReasonStorageUnavailable)

	require.NoError(t, os.Mkdir(dir, 0o700))
	w.requireWaiting(v1alpha1.ReasonRepositoryMissing)

	w.setSecret("password", "wrong horse")
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.Rename(dir+".unmounted", dir))
	w.requireWaiting(v1alpha1.ReasonWrongPassword)

	w.setSecret("password", "correct horse")
	w.awaitGuest("web", g)
	require.Equal(t, []string{"started", "one", "started"}, w.notes("web"))
}

// A guest is backed up to S3, and the S3 server then stops. A backup must fail, and a new guest must
// wait until the server is back. Restic must accept the bucket's repository.
func TestBackupsInS3(t *testing.T) {
	t.Parallel()
	w, s3 := newWorld(t), tests3.Start(t)
	w.startHost(0)
	w.startStandalone(w.hostDIDs())
	const password = "correct horse"
	w.setSecret("password", password)
	w.setSecret("url", s3.URL())
	w.setSecret("accessKeyID", tests3.AccessKeyID)
	w.setSecret("secretAccessKey", tests3.SecretAccessKey)
	w.createNotes("web", "", withSecret)
	g := w.awaitGuest("web", guest{})
	w.note("web", "one")
	w.backUp("web", g)

	s3.Stop()
	require.Contains(t, w.Fails(t, "", "infra", "backup", "web", "front"), "check the Secret backups")
	w.Run(t, "infra", "stage", "web", "front", "--yes", "--skip-backup")
	w.Await("infra/web", ".status.contracts[0].phase", "Staged")
	w.Run(t, "infra", "request", "web", "front")
	w.requireWaiting(v1alpha1.ReasonStorageUnavailable)

	s3.Resume(t)
	g = w.awaitGuest("web", g)
	require.Equal(t, []string{"started", "one", "started"}, w.notes("web"))
	id := w.backUp("web", g)
	require.NoDirExists(t, filepath.Join(w.DataDir(), "backups", "default"))
	restic := testrestic.Repository{Location: "s3:" + s3.URL() + "/web/front", Password: password, Env: s3.Env()}
	restic.Check(t)
	restored, err := os.ReadFile(filepath.Join(restic.Restore(t, id), "srv", "notes", "log"))
	require.NoError(t, err)
	require.Equal(t, "started\none\nstarted\n", string(restored))
}
