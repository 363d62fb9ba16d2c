//go:build e2e

package backups

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

// oneHost returns a world with a standalone service and one host.
func oneHost(t *testing.T) (*world, *host) {
	w := newWorld(t)
	h := w.startHost(0)
	w.startStandalone(w.hostDIDs()[:1])
	return w, h
}

// The only host has room for one guest. A resize, a failed change and its abort must keep the data.
func TestMovesOnAFullHost(t *testing.T) {
	t.Parallel()
	w, h := oneHost(t)
	h.Run(t, "patch", "computeoffer", "local", "--type=merge", "-p", `{"spec": {"guestsPerRequester": 1}}`)
	w.createNotes("web", `"prepare": "#!/bin/sh\nls /srv/notes || touch /root/prepared\n",`, "")
	g := w.awaitGuest("web", guest{})
	w.note("web", "one")

	w.edit("web", "contracts/0/resources", `{"memory": "2Gi"}`)
	require.Contains(t, w.Shell("kubectl infra move web --stop-first --timeout=3m"), "another tenant can take the free slot")
	g = w.awaitGuest("web", g)
	require.Equal(t, []string{"started", "one", "started"}, w.notes("web"))
	w.ssh("web", "test -e /root/prepared")

	w.edit("web", "contracts/0/userData", `"#!/bin/sh\necho damaged >/srv/notes/log\nexit 1\n"`)
	require.Contains(t, w.Shell("! kubectl infra move web --stop-first --timeout=3m"), "--abort")
	require.Contains(t, w.Shell("kubectl infra move web --abort --timeout=3m"), "reverted userData")
	w.awaitGuest("web", g)
	require.Equal(t, []string{"started", "one", "started", "started"}, w.notes("web"))
}

// Local guests share their ports, as under `make run`. The same backup is restored twice, and the hook
// of the old guest fails each time.
func TestRollbackWithACheckOnASharedPort(t *testing.T) {
	t.Parallel()
	w, _ := oneHost(t)
	address, err := testport.Free()
	require.NoError(t, err)
	_, port, _ := net.SplitHostPort(address)
	w.WriteFile("serve.sh", "#!/bin/sh\nmkdir -p /srv/www\ntouch /srv/www/page\nbusybox httpd -p "+address+" -h /srv/www\n")
	w.Shell("kubectl infra create web --data /srv/www --user-data serve.sh --check " + port + "/page")
	w.Shell("kubectl infra ssh web -- 'echo good >/srv/www/page' && kubectl infra backup web")
	id := w.Get("cc", ".items[0].status.data.lastRequest.backupID")
	for range 2 {
		w.Shell("kubectl infra ssh web -- 'echo bad >/srv/www/page && mkdir -p /etc/infra && ln -s /bin/false /etc/infra/before-backup'")
		w.Shell("kubectl infra restore web --timeout=3m --from " + id)
		require.Equal(t, "good\n", w.Shell("curl -s http://"+address+"/page"))
	}
}

func TestStopBacksUpFirst(t *testing.T) {
	t.Parallel()
	w, _ := oneHost(t)
	const create = "kubectl infra create db --data /srv/db"
	w.Shell(create + " --from none && kubectl infra backup db && kubectl infra ssh db -- touch /srv/db/saved && kubectl infra stop db")
	w.Shell("kubectl infra start db && kubectl infra ssh db -- 'touch /srv/db/skipped && mkdir -p /etc/infra && ln -s /bin/false /etc/infra/before-backup'")
	require.Contains(t, w.Shell("kubectl infra stop db --skip-backup --timeout=2m && kubectl infra delete db"), "are not backed up")
	w.Shell(create)
	require.Equal(t, "saved\n", w.Shell("kubectl infra ssh db -- ls /srv/db"))

	w.Shell("kubectl infra delete db && " + create + " --from none")
	require.Empty(t, w.Shell("kubectl infra ssh db -- ls /srv/db"))
}
