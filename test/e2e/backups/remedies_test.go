//go:build e2e

package backups

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/problem"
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

// Each case causes a problem, and does what that problem says. The other tests of the owner cover losses, notices and orphans.
func TestTheCommandsOfAProblemEndIt(t *testing.T) {
	t.Parallel()
	const failing = `"#!/bin/sh\nexit 1"`
	for name, run := range map[string]func(*testing.T, *owner){
		"PoweredOff": func(_ *testing.T, o *owner) {
			o.Shell("kubectl infra create web && { kubectl infra ssh web -- poweroff || true; }")
			o.obey(v1alpha1.ReasonPoweredOff, nil)
		},
		"UserDataFailed": func(t *testing.T, o *owner) {
			o.RunIn(t, strings.Replace(o.manifest("web", "#!/bin/sh\nexit 1", "/srv", "", ""), `"replace": "OnChange",`, "", 1), "apply", "-f", "-")
			o.obey(v1alpha1.ReasonUserDataFailed, func() { o.edit("web", "contracts/0/userData", `"#!/bin/sh"`) })
			o.awaitGuest("web", guest{})
		},
		"PrepareFailed": func(t *testing.T, o *owner) {
			o.RunIn(t, strings.Replace(o.manifest("web", startNotes, "/srv/notes", `"prepare": `+failing+",", ""), `"replace": "OnChange",`, "", 1), "apply", "-f", "-")
			o.obey(v1alpha1.ReasonPrepareFailed, func() { o.edit("web", "contracts/0/data/prepare", `"#!/bin/sh"`) })
			o.awaitGuest("web", guest{})
		},
		"Superseded": func(_ *testing.T, o *owner) {
			o.startNotesGuest()
			o.Shell("kubectl infra resize web --memory 2Gi && kubectl infra backup web && kubectl infra undelete web --replace")
			o.obey(v1alpha1.ReasonSuperseded, nil)
		},
		"PathMissing": func(_ *testing.T, o *owner) {
			o.startNotesGuest()
			o.Shell("kubectl infra ssh web -- mv /srv/notes /srv/aside && ! kubectl infra backup web")
			o.obey(v1alpha1.ReasonPathMissing, func() { o.ssh("web", "mv /srv/aside /srv/notes") })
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
			o.startHost(0)
			run(t, o)
		})
	}
}
