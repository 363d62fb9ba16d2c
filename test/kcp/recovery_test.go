package kcp

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// checkRecovery checks that a workspace can adopt its own orphan and undelete its own guest. A
// second workspace can do neither, even with the account's password.
func checkRecovery(t *testing.T, e *env, w *tenant) {
	t.Helper()
	const name, repo = "recovered", groupPath + "/atprotorepos/" + repoName
	contract := w.guest(t, name)
	award := decode[recovery.GuestList](t, w.must(t, request{path: repo + "/guests"}).body).Guests[0].Key
	takeover := request{method: http.MethodPost, path: repo + "/takeover"}
	adopt := request{method: http.MethodPost, path: repo + "/adopt", body: recovery.AdoptRequest{Award: award, Kind: "Infra", Name: name, Contract: "web"}}
	w.refused(t, adopt, http.StatusConflict, "already has ComputeContract")
	w.refused(t, request{method: http.MethodPost, path: repo + "/release", body: recovery.ReleaseRequest{Award: award}}, http.StatusConflict, "in use")
	w.refused(t, request{method: http.MethodPost, path: repo + "/evidence"}, http.StatusForbidden)
	w.refused(t, request{method: http.MethodPost, path: computeContracts + "/-/recoverykey"}, http.StatusForbidden, "operator")

	other := e.workspace(t, "intruder")
	checkBackupSubresources(t, w, other, "infra-"+name+"-web")
	other.account = w.account
	e.mount(t, other)
	other.must(t, takeover)
	other.refused(t, adopt, http.StatusConflict, "from this workspace")
	w.must(t, takeover)

	contracts, object := w.client.ComputeContracts(), "infra-"+name+"-web"
	_, err := contracts.Patch(t.Context(), object, types.MergePatchType, []byte(`{"metadata":{"finalizers":null}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	require.NoError(t, contracts.Delete(t.Context(), object, metav1.DeleteOptions{}))
	w.awaitRepo(t, v1alpha1.ConditionOrphans, metav1.ConditionTrue)
	w.must(t, adopt)
	awaitPhase := func(object string, phase v1alpha1.ComputeContractPhase) {
		waitFor(t, "phase "+string(phase), func() error {
			c, err := contracts.Get(t.Context(), object, metav1.GetOptions{})
			if err == nil && c.Status.Phase != phase {
				err = fmt.Errorf("status = %+v, want phase %s", c.Status, phase)
			}
			return err
		})
	}
	awaitPhase(object, v1alpha1.ComputeHeld)
	guest, _ := w.logIn(t, contract)
	require.NoError(t, guest.Close())

	_, err = contracts.Patch(t.Context(), object, types.MergePatchType, []byte(`{"spec":{"release":true}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	awaitPhase(object, v1alpha1.ComputeReleased)
	kept := decode[recovery.GuestList](t, w.must(t, request{path: repo + "/guests?kept=true&award=" + award}).body).Kept
	require.Len(t, kept, 1)
	require.Equal(t, recovery.DiskKept, kept[0].State)
	adopt.body = recovery.AdoptRequest{Award: award, Kind: "Infra", Name: name, Contract: "web", Undelete: true}
	other.must(t, takeover)
	other.refused(t, adopt, http.StatusConflict, "from this workspace")
	w.must(t, takeover)
	object = decode[recovery.AdoptResponse](t, w.must(t, adopt).body).ComputeContract
	awaitPhase(object, v1alpha1.ComputeHeld)
	guest, _ = w.logIn(t, computeContracts+"/"+object)
	require.NoError(t, guest.Close())
	w.remove(t, name)
	w.awaitGone(t, infras+"/"+name)
	e.noGuests(t)

	// Both workspaces see the account's disk, but only one has its tombstone.
	disks := request{path: repo + "/guests?kept=true&award=" + award}
	require.Equal(t, name, decode[recovery.GuestList](t, w.must(t, disks).body).Kept[0].Tombstone.Name)
	require.Zero(t, decode[recovery.GuestList](t, other.must(t, disks).body).Kept[0].Tombstone)
	undelete := request{method: http.MethodPost, path: repo + "/undelete", body: recovery.AdoptRequest{Award: award, Kind: "Infra", Name: name, Contract: "web", DryRun: true}}
	other.refused(t, undelete, http.StatusForbidden, "no tombstone")
	w.must(t, undelete)
	w.must(t, request{method: http.MethodPost, path: computeContracts + "/-/backupstorage?token=t"})
}

// checkBackupSubresources checks that each workspace has its own default backup password, and can
// request backups only of its own guests.
func checkBackupSubresources(t *testing.T, w, other *tenant, object string) {
	t.Helper()
	key := request{method: http.MethodPost, path: computeContracts + "/-/backupkey"}
	own := decode[recovery.BackupKeyResponse](t, w.must(t, key).body).Passwords
	require.Len(t, own, 1)
	require.NotEqual(t, own, decode[recovery.BackupKeyResponse](t, other.must(t, key).body).Passwords)

	backup := request{method: http.MethodPost, path: computeContracts + "/" + object + "/backup", body: recovery.Instruction{Annotation: v1alpha1.AnnotationBackup, Value: "1"}}
	other.refused(t, backup, http.StatusNotFound)
	w.must(t, backup)
	c, err := w.client.ComputeContracts().Get(t.Context(), object, metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, "1", c.Annotations[v1alpha1.AnnotationBackup])
}
