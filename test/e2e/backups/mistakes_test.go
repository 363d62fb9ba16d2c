//go:build e2e

package backups

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestRevokedKeyKeepsTheGuest(t *testing.T) {
	t.Parallel()
	w, _ := oneHost(t)
	w.Shell("ssh-keygen -q -t ed25519 -N '' -f key")
	withKey := strings.Replace(w.manifest("web", startNotes, "/srv/notes", "", ""), `"userData"`, fmt.Sprintf(`"sshAuthorizedKeys": [%q], "userData"`, strings.TrimSpace(w.Shell("cat key.pub"))), 1)
	w.RunIn(t, withKey, "apply", "-f", "-")
	g := w.awaitGuest("web", guest{})
	w.Run(t, "patch", "infra", "web", "--warnings-as-errors", "--type=json", "-p", `[{"op": "remove", "path": "/spec/contracts/0/sshAuthorizedKeys"}]`)
	w.Await("cc/"+g.name, reasonOf(v1alpha1.ConditionKeysCurrent), v1alpha1.ReasonDelivered)
	w.Await("infra/web", ".status.states[0].state", string(v1alpha1.GuestRunning))
	require.Equal(t, g.uid, w.Get("computecontracts", ".items[*].metadata.uid"))
}

func TestNoTrueConditionLagsAfterAnEdit(t *testing.T) {
	t.Parallel()
	w, h := oneHost(t)
	w.createNotes("web", "", "")
	g := w.awaitGuest("web", guest{})
	w.backUp("web", g)
	w.edit("web", "contracts/0/data/keepDays", "3")
	w.Await("cc/"+g.name, ".spec.data.keepDays", "3")
	w.Run(t, "patch", "atprotorepo/default", "--type=merge", "-p", `{"spec": {"execution": "Follow"}}`)
	h.Run(t, "patch", "computeoffer/local", "--type=merge", "-p", `{"spec": {"guestsPerRequester": 9}}`)
	const lagging = `{{range .items}}{{$o := .}}{{range .status.conditions}}{{if and (eq .status "True") .observedGeneration}}` +
		`{{if lt .observedGeneration $o.metadata.generation}}{{$o.kind}}/{{.type}} {{end}}{{end}}{{end}}{{end}}`
	for i, kinds := range map[*installation]string{w.installation: "infras,computecontracts,atprotorepos", h.installation: "computeoffers,manageddeployments"} {
		i.Until("all conditions are current", func() error {
			if found := i.Run(t, "get", kinds, "-o", "go-template="+lagging); found != "" {
				return errors.New(found)
			}
			return nil
		})
	}
}

func TestLostDataIsReported(t *testing.T) {
	t.Parallel()
	w, _ := oneHost(t)
	w.createNotes("web", "", "")
	g := w.awaitGuest("web", guest{})
	full := w.backUp("web", g)[:8]
	w.ssh("web", "rm /srv/notes/log")
	require.Contains(t, w.Shell("kubectl infra backup web"), "restore web front --from "+full)
	w.Until("the problem", func() error {
		if out := w.Do(t, "", "infra", "status").Out; !strings.Contains(out, "the last full backup is "+full) {
			return errors.New(out)
		}
		return nil
	})
	require.Contains(t, w.Shell("kubectl infra status web --dismiss"), "Nothing needs attention")
}

func TestCommandsAddressTheGuestThatFailed(t *testing.T) {
	t.Parallel()
	w, _ := oneHost(t)
	w.WriteFile("once.sh", "#!/bin/sh\nset -e\nmkdir -p /srv/notes\nmkdir /srv/notes/once\nuseradd -m app || true\n")
	w.Shell("kubectl infra create web --data /srv/notes --user-data once.sh")
	require.Contains(t, w.Shell(`sed -i 's/ || true//' once.sh; kubectl infra create other --data /srv/notes --user-data once.sh --dry-run=server`), "getent passwd NAME || useradd")
	w.Shell("kubectl infra ssh web -- touch /root/old && ! kubectl infra resize web --memory=2Gi --timeout=3m")
	require.Regexp(t, `(?s)This is the new guest.*File exists`, w.Shell("kubectl infra logs web"))
	w.Shell("kubectl infra ssh web -- test ! -e /root/old")
}

func TestStopFirstWithADeclaredPort(t *testing.T) {
	t.Parallel()
	w, _ := oneHost(t)
	address, err := testport.Free()
	require.NoError(t, err)
	_, port, _ := net.SplitHostPort(address)
	w.RunIn(t, strings.Replace(w.manifest("web", startNotes, "/srv/notes", "", ""), `"userData"`, `"ports": [{"name": "web", "port": `+port+`}], "userData"`, 1), "apply", "-f", "-")
	g := w.awaitGuest("web", guest{})
	id := w.backUp("web", g)
	w.note("web", "later")
	w.Shell("kubectl infra restore web --stop-first --timeout=3m --from " + id)
	w.awaitGuest("web", g)
	require.Equal(t, []string{"started", "started"}, w.notes("web"))
}

func TestRenamedContractCanKeepItsData(t *testing.T) {
	t.Parallel()
	w, _ := oneHost(t)
	w.createNotes("web", "", "")
	w.backUp("web", w.awaitGuest("web", guest{}))
	w.note("web", "last")
	renamed := func(dataFields string) string {
		return strings.ReplaceAll(w.manifest("web", startNotes, "/srv/notes", dataFields, ""), `"front"`, `"back"`)
	}
	refusal := w.Fails(t, renamed(""), "apply", "-f", "-")
	command := regexp.MustCompile("first run `(.*?)`").FindStringSubmatch(refusal)
	require.NotNil(t, command, refusal)
	list := w.Shell(command[1])
	final := regexp.MustCompile(`(?m)^([0-9a-f]{8}) .*Final`).FindStringSubmatch(list)
	require.NotNil(t, final, list)
	w.RunIn(t, renamed(`"from": "web/front@`+final[1]+`",`), "apply", "-f", "-")
	w.Shell("kubectl infra wait web --for=contract/back=Deployed --timeout=2m && kubectl wait infra/web --for=condition=ContractsConfigured --timeout=2m")
	require.Equal(t, "started\nlast\nstarted\n", w.Shell("kubectl infra ssh web back -- cat /srv/notes/log"))
	w.Shell("kubectl infra status")
}
