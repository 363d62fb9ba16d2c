//go:build e2e

package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A world has three accounts on one PDS. The first account requests guests, and the others host them.
type world struct {
	t   *testing.T
	pds *testpds.Server
	requester
}

// A requester is an installation whose Infras each have one contract, named "front".
type requester struct{ *installation }

func newWorld(t *testing.T) *world {
	pds := testpds.StartDev(t, testpds.Options{Accounts: []string{"alice", "bob", "carol"}})
	return &world{t: t, pds: pds, requester: requester{newInstallation(t, pds, pds.Accounts[0])}}
}

func (w *world) hostDIDs() []string { return []string{w.pds.Accounts[1].DID, w.pds.Accounts[2].DID} }

// A host is an installation that offers local guests.
type host struct {
	*installation
	tenant, address string
}

// lastHost gives each host its own loopback address, so that no guest answers at a dead guest's port.
var lastHost atomic.Int32

// startHost starts the first host (0) or the second host (1).
func (w *world) startHost(n int, controllerFlags ...string) *host {
	h := &host{
		installation: newInstallation(w.t, w.pds, w.pds.Accounts[1+n]),
		tenant:       w.Account.DID, address: fmt.Sprintf("127.0.1.%d", lastHost.Add(1)),
	}
	w.t.Cleanup(h.endGuests)
	h.StartServer()
	h.startControllers(controllerFlags...)
	h.RunIn(w.t, fmt.Sprintf(`{"apiVersion": "hosting.socialweb.computer/v1alpha1", "kind": "ComputeOffer", "metadata": {"name": "local"},
		"spec": {"repoRef": {"name": "default"}, "provider": "local", "images": [{"name": "this-machine"}], "guestsPerRequester": 10, "requesters": [%q]}}`,
		h.tenant), "create", "-f", "-")
	h.Await("computeoffer/local", `.status.conditions[?(@.type=="Ready")].status`, "True")
	return h
}

func (h *host) guestsDir() string { return filepath.Join(h.Dir, "guests") }

func (h *host) startControllers(flags ...string) {
	h.StartController(append(flags,
		"--controllers=bidder,hosting", "--local-guests-dir="+h.guestsDir(), "--local-guests-for="+h.tenant, "--local-guests-address="+h.address)...)
}

func (h *host) endGuests() { endLocalGuests(h.t, h.guestsDir()) }

func endLocalGuests(t testing.TB, dir string) {
	provider, err := local.New(supervisor.Config{Dir: dir, Agent: "infra-guest", StopGuestsOnExit: true})
	require.NoError(t, err)
	require.NoError(t, provider.Close())
}

// powerOff ends the host's processes and guests. The host publishes nothing about their end.
func (h *host) powerOff() {
	h.Crash()
	h.endGuests()
}

// destroy powers the host off, and deletes its store and its guests' disks.
func (h *host) destroy() {
	h.powerOff()
	require.NoError(h.t, os.RemoveAll(h.DataDir()))
	require.NoError(h.t, os.RemoveAll(h.guestsDir()))
}

// startNotes is user data that records each start in the data directory.
const startNotes = "#!/bin/sh\nmkdir -p /srv/notes\necho started >>/srv/notes/log\n"

// manifest returns a public Infra that backs up one directory. The optional JSON fields extend the
// contract's data and its entry in spec.backups.
func (w *world) manifest(name, userData, path, dataFields, backupFields string) string {
	return fmt.Sprintf(`{"apiVersion": "socialweb.computer/v1alpha1", "kind": "Infra", "metadata": {"name": %q}, "spec": {"private": false,
		"contracts": [{"name": "front", "state": "Requested", "replace": "OnChange", "bidderDids": ["%s"], "userData": %q, "data": {%s "paths": [%q]}}],
		"backups": [{%s "contract": "front"}]}}`, name, strings.Join(w.hostDIDs(), `", "`), userData, dataFields, path, backupFields)
}

// createNotes creates an Infra that runs startNotes.
func (w *world) createNotes(name, dataFields, backupFields string) {
	w.t.Helper()
	w.RunIn(w.t, w.manifest(name, startNotes, "/srv/notes", dataFields, backupFields), "apply", "-f", "-")
}

// A guest is identified by the UID of its ComputeContract.
type guest struct{ uid, name, host string }

// awaitGuest waits until an Infra has exactly one guest, which differs from the previous guest and
// has run its user data.
func (r requester) awaitGuest(infra string, previous guest) (g guest) {
	r.t.Helper()
	r.Until(infra+" has one new, configured guest", func() error {
		held := r.Get("computecontracts", `range .items[?(@.status.phase=="Held")]}{.spec.backup.repository} {.metadata.uid} {.metadata.name} {.status.winner} {`+
			reasonOf(v1alpha1.ConditionConfigured)+`}{"\n"}{end`)
		var guests [][]string
		for line := range strings.Lines(held) {
			if fields := strings.Fields(line); len(fields) > 0 && fields[0] == infra+"/front" {
				guests = append(guests, fields[1:])
			}
		}
		if len(guests) != 1 || len(guests[0]) != 4 || guests[0][0] == previous.uid || guests[0][3] != v1alpha1.ReasonConfigured {
			return fmt.Errorf("guests = %q", guests)
		}
		g = guest{uid: guests[0][0], name: guests[0][1], host: guests[0][2]}
		return nil
	})
	r.Await("infra/"+infra, reasonOf(v1alpha1.ConditionContractsConfigured), "Applied")
	return g
}

// ssh runs a command in an Infra's guest.
func (r requester) ssh(infra, command string) string {
	r.t.Helper()
	return r.Run(r.t, "infra", "ssh", infra, "front", "--", command)
}

// note adds a line to the data of a guest that runs startNotes.
func (r requester) note(infra, line string) { r.ssh(infra, "echo "+line+" >>/srv/notes/log") }

// notes returns the lines in the data of a guest that runs startNotes.
func (r requester) notes(infra string) []string {
	r.t.Helper()
	return strings.Fields(r.ssh(infra, "cat /srv/notes/log"))
}

// backUp takes a manual backup of a guest, and returns the backup's ID.
func (r requester) backUp(infra string, g guest) string {
	r.t.Helper()
	r.Run(r.t, "infra", "backup", infra, "front")
	id := r.Get("cc/"+g.name, ".status.data.lastRequest.backupID")
	require.NotEmpty(r.t, id)
	r.Await("infra/"+infra, `.status.data[0].backups[?(@.id=="`+id+`")].kind`, "Manual")
	return id
}

// edit sets a field below an Infra's spec to a JSON value.
func (r requester) edit(infra, path, value string) {
	r.t.Helper()
	r.Run(r.t, "patch", "infra", infra, "--type=json", "-p", `[{"op": "add", "path": "/spec/`+path+`", "value": `+value+`}]`)
}
