//go:build e2e

package backups

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// obey waits for one problem with a reason. It then calls correct, runs the problem's commands, and requires that it ends.
func (o *owner) obey(reason string, correct func()) {
	o.t.Helper()
	commands := o.awaitStatus(1, `"`+reason+`"`)[0].CommandLines("kubectl infra", "")
	require.NotEmpty(o.t, commands)
	if correct != nil {
		correct()
	}
	for _, command := range commands {
		o.Shell(command)
	}
	o.awaitStatus(0, "")
}

// correctScript follows both steps of the remedy for a script that has failed.
func (o *owner) correctScript(reason, field string) {
	o.Shell(o.awaitStatus(1, reason)[0].CommandLine("kubectl infra", ""))
	o.edit("web", "contracts/0/"+field, strconv.Quote(startNotes))
	o.awaitStatus(1, `"stage"`)
	o.obey(reason, nil)
	o.awaitGuest("web", guest{})
}

// startNotesGuest returns a guest with a backup.
func (o *owner) startNotesGuest() guest {
	o.createNotes("web", "", "")
	g := o.awaitGuest("web", guest{})
	o.backUp("web", g)
	return g
}

// shrink deletes most of the data between two backups.
func (o *owner) shrink() {
	o.startNotesGuest()
	o.Shell(`kubectl infra ssh web -- 'head -c 20M /dev/urandom >/srv/notes/large' && kubectl infra backup web &&
		kubectl infra ssh web -- rm /srv/notes/large && kubectl infra backup web`)
}

// startInWrongStorage leaves a guest that has started empty, although the storage now has a backup with the note "one".
func (o *owner) startInWrongStorage() guest {
	g := o.startNotesGuest()
	o.note("web", "one")
	o.Shell("kubectl infra delete web --yes && mv data/backups/default/web aside")
	o.createNotes("web", "", "")
	g = o.awaitGuest("web", g)
	o.backUp("web", g)
	o.Shell("mv data/backups/default/web wrong && mv aside data/backups/default/web && ! kubectl infra backup web")
	return g
}

// endByPowerOff ends a guest that has written a file, and whose contract is still requested.
func (o *owner) endByPowerOff(t *testing.T, keepSeconds int) {
	o.RunIn(t, fmt.Sprintf(`{"apiVersion": "socialweb.computer/v1alpha1", "kind": "Infra", "metadata": {"name": "web"},
		"spec": {"contracts": [{"name": "front", "state": "Requested", "onPowerOff": "Release", "keepSeconds": %d}]}}`, keepSeconds), "apply", "-f", "-")
	o.Await("infra/web", ".status.phase", "Deployed")
	o.Shell("kubectl infra ssh web -- 'touch /root/file; poweroff' || true")
}

// Each case causes a problem, and does what that problem says. The other tests of the owner cover losses, notices
// and orphans. test/e2e/recovery covers resume and takeover, and test/services covers resize.
func TestTheCommandsOfAProblemEndIt(t *testing.T) {
	t.Parallel()
	const failing = `"#!/bin/sh\nexit 1"`
	for name, run := range map[string]func(*testing.T, *owner){
		"PoweredOff": func(_ *testing.T, o *owner) {
			o.Shell("kubectl infra create web && { kubectl infra ssh web -- poweroff || true; }")
			o.obey(v1alpha1.ReasonPoweredOff, nil)
		},
		"UserDataFailed": func(t *testing.T, o *owner) {
			o.RunIn(t, strings.Replace(o.manifest("web", startNotes+"exit 1", "/srv/notes", "", ""), `"replace": "OnChange",`, "", 1), "apply", "-f", "-")
			o.correctScript(v1alpha1.ReasonUserDataFailed, "userData")
		},
		"PrepareFailed": func(t *testing.T, o *owner) {
			o.RunIn(t, strings.Replace(o.manifest("web", startNotes, "/srv/notes", `"prepare": `+failing+",", ""), `"replace": "OnChange",`, "", 1), "apply", "-f", "-")
			o.correctScript(v1alpha1.ReasonPrepareFailed, "data/prepare")
		},
		"GuestUnreachable": func(t *testing.T, o *owner) {
			o.Shell("kubectl infra create web")
			for _, helper := range testmachine.Helpers(t, o.firstHost.guestsDir()) {
				o.Shell("pkill -STOP --parent " + filepath.Base(filepath.Dir(helper)))
			}
			o.obey(v1alpha1.ReasonGuestUnreachable, nil)
		},
		"GuestEnded": func(t *testing.T, o *owner) {
			o.endByPowerOff(t, 3600)
			o.obey(problem.ReasonGuestEnded, nil)
			o.ssh("web", "test -e /root/file")
		},
		"NoGuest": func(t *testing.T, o *owner) {
			o.endByPowerOff(t, 0)
			o.obey(problem.ReasonNoGuest, nil)
			o.Shell("kubectl infra wait web --for=contract/front=Deployed")
		},
		"SecretsAgreed": func(t *testing.T, o *owner) {
			o.startNotesGuest()
			o.edit("web", "contracts/-", `{"name": "back"}`)
			account := o.pds.Clients()["alice"]
			record, err := account.Get(t.Context(), lexicons.Infra, "web")
			require.NoError(t, err)
			record.Value["contracts"].([]any)[0].(map[string]any)["data"].(map[string]any)["keepDays"] = 1
			account.Put(t, lexicons.Infra, "web", record.Value)
			o.typeInto(o.awaitStatus(1, `"agree"`)[0].CommandLine("kubectl infra", ""), "y\n")
			o.awaitStatus(0, "")
		},
		"Superseded": func(_ *testing.T, o *owner) {
			o.startNotesGuest()
			o.Shell("kubectl infra resize web --memory 2Gi && kubectl infra backup web && kubectl infra undelete web --replace")
			o.obey(v1alpha1.ReasonSuperseded, nil)
		},
		"Superseded, started empty": func(t *testing.T, o *owner) {
			g := o.startInWrongStorage()
			o.Shell(strings.Join(o.awaitStatus(1, v1alpha1.ReasonSuperseded)[0].CommandLines("kubectl infra", ""), "\n"))
			o.awaitGuest("web", g)
			require.Contains(t, o.notes("web"), "one")
		},
		"GuestLost, deleted": func(_ *testing.T, o *owner) {
			o.startInWrongStorage() // Its final backups fail at once.
			o.Shell("kubectl infra delete web --yes")
			o.Shell(o.awaitStatus(1, problem.ReasonGuestLost)[0].CommandLine("kubectl infra", ""))
			o.awaitStatus(1, v1alpha1.ReasonSuperseded)
			o.Shell("kubectl infra delete web --yes --skip-backup")
			o.awaitStatus(0, "")
			o.Shell("kubectl infra undelete web && kubectl infra delete web --yes")
			o.awaitStatus(1, problem.ReasonGuestLost)
			o.Shell("kubectl infra status web --dismiss")
			o.awaitStatus(0, "")
		},
		"PathMissing": func(_ *testing.T, o *owner) {
			o.startNotesGuest()
			o.Shell("kubectl infra ssh web -- mv /srv/notes /srv/aside && ! kubectl infra backup web")
			o.obey(v1alpha1.ReasonPathMissing, func() { o.ssh("web", "mv /srv/aside /srv/notes") })
		},
		"RepositoryDamaged": func(t *testing.T, o *owner) {
			g := o.startNotesGuest()
			o.ssh("web", "head -c 1M /dev/urandom >/srv/notes/large")
			damaged := o.backUp("web", g)[:8]
			o.ssh("web", "head -c 1M /dev/urandom >/srv/notes/large && echo kept >>/srv/notes/log")
			intact := o.backUp("web", g)[:8]
			o.Shell("find data/backups/default/web/front/data -type f -size +500k -delete && kubectl infra backup web")
			o.Shell(o.awaitStatus(1, damaged)[0].CommandLine("kubectl infra", ""))
			require.Contains(t, o.Run(t, "infra", "backups", "web"), damaged)

			require.Contains(t, o.typeInto("kubectl infra backup web --drop-damaged", "y\n"), damaged)
			o.awaitStatus(0, "")
			require.NotContains(t, o.Run(t, "infra", "backups", "web"), damaged)
			o.Shell("kubectl infra restore web --yes --from " + intact)
			o.awaitGuest("web", g)
			require.Contains(t, o.notes("web"), "kept")
		},
		"MoveBlocked": func(_ *testing.T, o *owner) {
			o.startNotesGuest()
			o.Shell("! kubectl infra move web --timeout 2s --to " + o.hostDIDs()[1])
			o.obey(v1alpha1.ReasonMoveBlocked, func() { o.Await("infra/web", ".status.states[0].state", string(v1alpha1.GuestMoveBlocked)) })
		},
		"DataShrank": func(_ *testing.T, o *owner) {
			o.shrink()
			o.obey(problem.ReasonDataShrank, nil)
			o.ssh("web", "test -s /srv/notes/large")
		},
		"DataShrank, dismissed": func(t *testing.T, o *owner) {
			o.shrink()
			dismiss := regexp.MustCompile("`(.*)`").FindStringSubmatch(o.awaitStatus(1, problem.ReasonDataShrank)[0].Remedy)[1]
			require.Contains(t, dismiss, " web ")
			o.Shell(dismiss + " && kubectl infra delete web && kubectl infra undelete web && kubectl infra backup web && kubectl infra status")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOwner(t)
			o.firstHost = o.startHost(0)
			run(t, o)
		})
	}
}
