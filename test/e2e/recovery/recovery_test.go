//go:build e2e

package recovery

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const countRuns = "echo ran >> $HOME/runs\n"

// The test restores the PDS from a backup, then restores the store from a backup, and then deletes
// the store. The guest must keep its disk throughout. Afterwards, deleting the deployment's record
// must still release the guest.
func TestGuestSurvivesRestoresAndLoss(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	k := w.requester
	k.follow("Prepare")
	var restorePDS, restoreStore func()
	k.offline(func() { restorePDS, restoreStore = backUp(t, w.requesterPDS.DataDir), backUp(t, k.DataDir()) })

	k.request("web", countRuns)
	k.Await("infra/web", reasonOf(v1alpha1.ConditionContractsConfigured), "Applied")
	k.Run(t, "infra", "ssh", "web", "front", "--", "echo precious > data")
	intact := func() {
		t.Helper()
		require.Equal(t, "precious\nran\n", k.Run(t, "infra", "ssh", "web", "front", "--", "cat data runs"))
		require.Equal(t, 1, w.guestsCreated())
	}
	recovered := func() {
		t.Helper()
		intact()
		k.Await("infra/web", reasonOf(v1alpha1.ConditionReady), "AsAsked")
		k.Await("infra/web", reasonOf(v1alpha1.ConditionContractsCurrent), "AsRequested")
		k.Await("arepo/default", reasonOf(v1alpha1.ConditionOrphans), "")
	}

	t.Log("restore the PDS")
	rfp := k.Run(t, "get", "cc", "infra-web-front", "-o", "jsonpath={.status.attempt.rfp.uri}")
	award := filepath.Base(rfp)
	w.pdsOffline(restorePDS)
	intact()
	require.Contains(t, k.Fails(t, "", "infra", "release", "web", "front"), "kubectl infra resume")
	k.follow("The PDS was restored")
	recovered()
	testwait.Until(t, "the award is written again", func() error {
		if record, err := w.account().Get(t.Context(), lexicons.MarketAward, award); record == nil {
			return cmp.Or(err, errors.New("it is missing"))
		}
		return nil
	})

	t.Log("restore the store")
	k.offline(restoreStore)
	k.Await("infra/web", reasonOf(v1alpha1.ConditionOnHold), v1alpha1.ReasonUnknownGuest)
	k.Await("arepo/default", reasonOf(v1alpha1.ConditionOrphans), v1alpha1.ReasonUnknownGuest)
	require.Contains(t, k.Run(t, "get", "infra", "web"), "Deployed,OnHold")
	require.Contains(t, k.Run(t, "infra", "tree", "web"), "kubectl infra adopt")
	require.Contains(t, k.Fails(t, "", "infra", "ssh", "web", "front", "--", "true"), "kubectl infra adopt")
	require.Regexp(t, award+` +default +infra/web +front +did:\S+ +0 +\d`, k.follow("The store was restored"))
	recovered()

	t.Log("lose the store")
	k.offline(func() { require.NoError(t, os.RemoveAll(k.DataDir())) })
	k.Await("infra/web", reasonOf(v1alpha1.ConditionExecuting), v1alpha1.ReasonOtherExecutor)
	require.Contains(t, k.Fails(t, "", "infra", "adopt", "web", "front"), "kubectl infra takeover")
	k.follow("The store was lost")
	recovered()

	t.Log("delete the record")
	w.account().Delete(t, lexicons.Infra, "web")
	k.Await("infra/web", ".metadata.name", "")
	w.host.Await("manageddeployments", ".items[*].metadata.name", "")
	require.Equal(t, 1, w.guestsCreated())
}

// In this test, the PDS is restored from a backup while the server is down. The repository then
// gets a new commit, so the server never sees the repository's revision decrease. The server must
// still detect the rollback, because an award is missing.
//
// The test then starts a second installation for the same account, and later makes it the executor.
// That installation must not rent any guest, either before or after the takeover.
func TestUnobservedRollbackAndSecondInstallation(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	k := w.requester
	k.request("deleted", countRuns)
	k.request("job", "poweroff\n")
	k.request("removed-offline", countRuns)
	k.Await("infras", ".items[*].status.phase", "Deployed Released Deployed")
	var restorePDS func()
	k.offline(func() { restorePDS = backUp(t, w.requesterPDS.DataDir) })
	k.Run(t, "delete", "infra", "deleted")
	k.request("web", countRuns)
	k.request("unwanted", countRuns)
	k.Await("infras", ".items[*].status.phase", "Released Deployed Deployed Deployed")

	k.offline(func() {
		w.pdsOffline(restorePDS)
		w.account().Delete(t, lexicons.Infra, "removed-offline")
	})
	k.Await("infra/web", reasonOf(v1alpha1.ConditionOnHold), v1alpha1.ReasonRepositoryRolledBack)
	k.Await("infra/deleted", ".status.phase", "Released")
	k.Run(t, "infra", "resume", "unwanted", "--accept")
	k.obey("resume web")
	k.Await("infras", ".items[*].metadata.name", "deleted job web")

	laptop := w.newRequester()
	laptop.request("from-laptop", countRuns)
	laptop.Await("infras", ".items[*].status.phase", "Released Deployed Released Deployed")
	laptop.Run(t, "patch", "infra", "web", "--type=merge", "-p", `{"spec":{"description":"edited"}}`)
	k.Await("infra/web", ".spec.description", "edited")
	require.Contains(t, laptop.Run(t, "infra", "orphans", "--plc-url", w.hostPDS.PLCURL), "Guests of other installations")

	laptop.obey("takeover")
	laptop.Await("infra/web", reasonOf(v1alpha1.ConditionOnHold), v1alpha1.ReasonUnknownGuest)
	k.Await("arepo/default", reasonOf(v1alpha1.ConditionExecutor), v1alpha1.ReasonOtherExecutor)
	require.Contains(t, laptop.Fails(t, "", "infra", "adopt", "web", "front"), "recovery-key import")
	require.Equal(t, "ran\n", k.Run(t, "infra", "ssh", "web", "front", "--", "cat runs"))

	award := filepath.Base(k.Run(t, "get", "cc", "infra-web-front", "-o", "jsonpath={.status.attempt.rfp.uri}"))
	laptop.Run(t, "infra", "orphans", "--release", award)
	laptop.Await("infra/web", ".status.phase", "Released")
	w.host.Await("manageddeployments", ".items[*].status.phase", "Ready")
	require.Empty(t, laptop.Run(t, "get", "cc", "-o", "name"))
	require.Equal(t, 6, w.guestsCreated())
}
