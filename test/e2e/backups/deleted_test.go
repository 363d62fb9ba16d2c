//go:build e2e

package backups

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const prepare = `"prepare": "#!/bin/sh\necho prepared >>$HOME/preparations\n",`

const route = `{"host": "db.example.com", "contract": "front", "port": 8080`

// createPrivateNotes creates a private Infra that runs startNotes, and has a route with a share link.
func (w *world) createPrivateNotes(name string) guest {
	w.t.Helper()
	spec := `"spec": {"private": true, "routes": [` + route + `, "links": [{"name": "friend", "sha256": "` + strings.Repeat("a", 64) + `"}]}],`
	w.RunIn(w.t, strings.Replace(w.manifest(name, startNotes, "/srv/notes", prepare, ""), `"spec": {"private": false,`, spec, 1), "apply", "-f", "-")
	return w.awaitGuest(name, guest{})
}

// fails runs a command of the plugin that must fail, and returns its error output.
func (w *world) fails(args ...string) string {
	w.t.Helper()
	r := w.Do(w.t, "", append([]string{"infra"}, args...)...)
	require.NotZero(w.t, r.Code, "%v: %+v", args, r)
	return r.Err
}

// The server and the controller are separate processes, and only the controller has the backups.
func TestDeletedGuestsKeepTheirNames(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startHost(0)
	dir := t.TempDir()
	start := func() {
		w.StartServer()
		w.StartController("--controllers=deployments,requester", "--allow-private-guests", "--backup-dir="+dir, "--bidders="+w.hostDIDs()[0])
	}
	start()
	g := w.createPrivateNotes("db")
	w.note("db", "one")
	w.ssh("db", "echo kept >outside")
	contracts := w.Get("infra/db", ".spec.contracts}{.spec.backups")
	require.Contains(t, w.Do(t, "", "infra", "delete", "db", "--yes").Err, "run: kubectl infra undelete db\n")
	w.Crash()
	start()

	t.Log("read the backups of the deleted Infra")
	require.Regexp(t, `\ndb/front +Deleted `, w.Run(t, "infra", "backups"))
	require.Regexp(t, `^ID .*\n.* Final `, w.Run(t, "infra", "backups", "db"))
	manifest := w.Run(t, "infra", "backups", "db", "--manifest")
	require.Contains(t, manifest, "db.example.com")
	require.NotContains(t, manifest, "friend")
	require.Contains(t, w.fails("backups", "bd"), "the storage has no backups of bd")
	require.Contains(t, w.fails("create", "copy", "--from", "db@00000000"), "db/front has no backup 00000000")
	w.Run(t, "infra", "create", "copy", "--from", "db@latest")
	require.Contains(t, w.Run(t, "infra", "ssh", "copy", "--", "cat /srv/notes/log"), "one")
	require.NoError(t, os.Rename(dir, dir+"-unmounted"))
	require.Contains(t, w.fails("backups"), "cannot read the backup storage")
	require.NoError(t, os.Rename(dir+"-unmounted", dir))

	t.Log("undelete it")
	w.Run(t, "infra", "undelete", "db")
	g = w.awaitGuest("db", g)
	require.Equal(t, "kept\nprepared\n", w.ssh("db", "cat outside preparations"))
	require.Equal(t, contracts, w.Get("infra/db", ".spec.contracts}{.spec.backups"))
	require.JSONEq(t, route+`, "access": "Private"}`, w.Get("infra/db", ".spec.routes[0]"))
	w.RunIn(t, manifest, "apply", "-f", "-")
	w.backUp("db", g)
	require.Equal(t, g, w.awaitGuest("db", guest{}))

	t.Log("delete one contract, and then an Infra with two guests")
	w.edit("db", "contracts/-", `{"name": "side", "state": "Requested"}`)
	w.Run(t, "infra", "wait", "db", "--for=contract/side=Deployed")
	w.Run(t, "infra", "delete", "db/front", "--yes")
	require.Contains(t, w.Run(t, "infra", "backups", "db", "front"), "Manual")
	w.Run(t, "infra", "undelete", "db/front")
	w.backUp("db", w.awaitGuest("db", g))
	w.Run(t, "delete", "infra", "db", "--wait=false")
	w.Crash()
	start()
	require.Equal(t, 2, strings.Count(w.Run(t, "infra", "undelete", "db"), "undeleted"))
	require.Equal(t, []string{"started", "one"}, w.notes("db"))
}

// Another client edits the record and then deletes it. The backups use a Secret.
func TestUndeleteApprovesNoEdit(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startHost(0)
	w.setSecret("password", "correct horse")
	w.startStandalone(w.hostDIDs())
	w.createNotes("web", prepare, withSecret)
	g := w.awaitGuest("web", guest{})
	account := w.pds.Clients()["alice"]
	record, err := account.Get(t.Context(), lexicons.Infra, "web")
	require.NoError(t, err)
	record.Value["contracts"].([]any)[0].(map[string]any)["data"].(map[string]any)["keepDays"] = 1
	account.Put(t, lexicons.Infra, "web", record.Value)
	const agreed = `.status.conditions[?(@.type=="SecretsAgreed")].status`
	w.Await("infra/web", agreed, "False")
	account.Delete(t, lexicons.Infra, "web")
	w.Await("infra/web", ".metadata.name", "")

	require.Contains(t, w.Run(t, "infra", "backups", "web", "--manifest"), "recipient: unapproved")
	require.Contains(t, w.Do(t, "", "infra", "backups", "web", "--manifest").Err, "does not contain the Secret backups")
	require.Equal(t, "web/front\n", w.Run(t, "infra", "backups", "--secret", "backups", "-o", "name"))
	w.Run(t, "infra", "undelete", "web")
	w.Await("infra/web", agreed, "False")
	require.NotEmpty(t, w.Get("infra/web", ".status.record.uri"))
	w.Run(t, "infra", "agree", "web", "front", "--yes")
	w.backUp("web", w.awaitGuest("web", g))
}

func TestFailedUndeleteReturnsTheReplacedGuest(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.startHost(0)
	w.startStandalone(w.hostDIDs())
	w.createPrivateNotes("db")
	disk := filepath.Base(w.Get("infra/db", ".status.contracts[0].receipt"))
	w.Run(t, "infra", "delete", "db", "--yes")
	g := w.createPrivateNotes("db")
	w.ssh("db", "echo second >outside")
	h.Await("computeoffer/local", ".status.keptDisks.items[*].name", disk)
	h.Run(t, "infra", "kept-disks", "--delete", disk)

	require.Contains(t, w.fails("undelete", "db"), "use --replace")
	require.Regexp(t, "the host has deleted it.*has its previous guest again", w.fails("undelete", "db", "--replace"))
	require.Equal(t, "second\n", w.ssh("db", "cat outside"))
	w.backUp("db", w.awaitGuest("db", g))
}

// After a lost store, only the backups connect a private Infra's name with its running guest.
func TestBackupsNameTheirOrphan(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startHost(0)
	w.startStandalone(w.hostDIDs())
	w.Shell(w.Documented("Prepare")[0])
	g := w.createPrivateNotes("db")
	w.backUp("db", g)
	w.note("db", "newer")
	password := w.Run(t, "infra", "backups", "db", "--print-password")
	w.Crash()
	require.NoError(t, os.RemoveAll(filepath.Join(w.DataDir(), "etcd")))
	w.startStandalone(w.hostDIDs())

	w.Shell("kubectl infra takeover")
	require.Contains(t, w.fails("backups", "db"), "import the recovery key")
	w.Shell("kubectl infra recovery-key import recovery.key")
	require.Equal(t, password, w.Run(t, "infra", "backups", "db", "--print-password"))
	w.Shell("kubectl infra backups db --manifest | kubectl apply -f -")
	w.Await("infra/db", reasonOf(v1alpha1.ConditionRestored), v1alpha1.ReasonUnknownGuest)
	require.Empty(t, w.Get("computecontracts", ".items[*].status.attempt"))
	list := w.Run(t, "infra", "list", "-o", "wide")
	adopt := regexp.MustCompile(`kubectl infra adopt db front --award [\w-]+`).FindString(list)
	require.NotEmpty(t, adopt, list)
	w.Shell(adopt)
	w.backUp("db", w.awaitGuest("db", g))
	require.Equal(t, []string{"started", "newer"}, w.notes("db"))
}
