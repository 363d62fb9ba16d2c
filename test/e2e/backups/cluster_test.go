//go:build e2e

package backups

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

const typedSecret = `{"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/basic-auth", "stringData": {"username": "admin"},
	"metadata": {"name": "login", "namespace": "apps", "labels": {"tier": "front"}}}`

// startCluster starts a control plane that has neither an AtprotoRepo nor a controller.
func startCluster(t *testing.T) *harness.Plane {
	plane, err := harness.Start(t.Context(), harness.Options{Replicas: 1, Accounts: []string{"bob", "carol"}, NoRepo: true, NoControllerManager: true})
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, plane.Stop())
		if t.Failed() {
			t.Logf("logs of the control plane: %s/*.log", plane.Dir())
			return
		}
		require.NoError(t, os.RemoveAll(plane.Dir()))
	})
	return plane
}

// A requester and its host are lost. A new cluster has only the account, the backups and the recovery key.
func TestRecoverInACluster(t *testing.T) {
	t.Parallel()
	plane := startCluster(t)
	w := &world{t: t, pds: plane.PDS, requester: requester{newInstallation(t, plane.PDS, plane.PDS.Accounts[0])}}
	first := w.startHost(0)
	w.startStandalone(w.hostDIDs())
	key := w.WriteFile("recovery.key", w.Run(t, "infra", "recovery-key", "export"))
	w.RunIn(t, typedSecret, "apply", "-f", "-")
	const spec = `"spec": {"secrets": [{"contract": "front", "secretRef": {"namespace": "apps", "name": "login"}}],`
	w.RunIn(t, strings.Replace(w.manifest("web", startNotes, "/srv/notes", "", ""), `"spec": {`, spec, 1), "apply", "-f", "-")
	g := w.awaitGuest("web", guest{})
	w.note("web", "one")
	w.backUp("web", g)
	w.Crash()
	first.destroy()

	t.Log("install the requester in the cluster")
	k := plane.Kubectl(t).With(w.PathVariable())
	k.Run(t, "create", "clusterrolebinding", "infra-requester", "--clusterrole=infra-requester", "--serviceaccount=infra-system:infra-controller")
	plane.NewRepo(t, harness.RepoName, plane.Account(t, "alice"), func(r *v1alpha1.AtprotoRepo) { r.Spec.Default = true })
	plane.NewController("requester", plane.AccountKubeconfig(t, harness.ControllerAccount), "--controllers=deployments,requester", "--leader-elect=false",
		"--plc-url="+plane.PDS.PLCURL, "--allow-private-pds", "--allow-private-guests", "--disable-public-jetstream",
		"--bidders="+w.hostDIDs()[1], "--backup-dir="+filepath.Join(w.DataDir(), "backups"))
	w.startHost(1)
	k.Run(t, "wait", "infra/web", "--for=condition=Executing=False", "--timeout=3m")

	t.Log("follow the advice of the plan")
	command := []string{"infra", "recover", "--key", key, "--old-installation-is-off", "--replace-unreachable", "--timeout=3m", "--plc-url", plane.PDS.PLCURL}
	refusal := k.Fails(t, "", command...)
	require.Regexp(t, "(?s)nothing was changed: the namespace apps .*the controller may not read the Secret login", refusal)
	require.Equal(t, v1alpha1.ReasonOtherExecutor, k.Run(t, "get", "arepo/default", "-o", "jsonpath={"+reasonOf(v1alpha1.ConditionExecutor)+"}"))
	for _, line := range regexp.MustCompile(`(?m)^ {2}kubectl .*`).FindAllString(refusal, -1) {
		plane.Shell(t, line)
	}

	require.Contains(t, k.Run(t, command...), "web is ready")
	require.Equal(t, "started\none\nstarted\nadmin", k.Run(t, "infra", "ssh", "web", "--", "cat /srv/notes/log /run/secrets/infra/username"))
	require.Equal(t, "kubernetes.io/basic-auth front", k.Run(t, "-n", "apps", "get", "secret/login", "-o", "jsonpath={.type} {.metadata.labels.tier}"))
	k.RunIn(t, typedSecret, "apply", "-f", "-")
}
