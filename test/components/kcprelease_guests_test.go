package components

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/kcp/release"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Releasing a workspace finishes only after the workspace's guests have ended. The AtprotoRepo is
// deleted last, because the requester needs its account to notify the bidder. The release does not wait for
// an instruction to skip a final backup.
func TestReleaseEndsGuests(t *testing.T) {
	t.Parallel()
	s := &fixture{T: t, data: t.TempDir()}
	s.dev = testdev.Start(t, testdev.Options{Workspaces: true, Controller: true, Guests: testguest.Program(t), DataDir: s.data})
	credentials := filepath.Join(s.data, "credentials")
	if err := os.CopyFS(filepath.Join(credentials, "goes", "alice"), os.DirFS(filepath.Join(credentials, "default", "default"))); err != nil {
		t.Fatal(err)
	}
	// Delete the default workspace's AtprotoRepo. Otherwise two workspaces would use the same
	// account, and would compete to be its executor.
	s.eventually("the deletion of the default AtprotoRepo", func(ctx context.Context) (bool, error) {
		err := s.in("default").AtprotoRepos().Delete(ctx, "default", metav1.DeleteOptions{})
		return apierrors.IsNotFound(err), framework.IgnoreGone(err)
	})
	s.repo("goes", &v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: "alice"}, Spec: v1alpha1.AtprotoRepoSpec{
		DID: s.dev.PDS.DID, PDS: s.dev.PDS.URL, Default: true, CredentialsRef: &v1alpha1.CredentialsReference{Name: "alice"},
	}})
	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
	web.Spec.Contracts = []v1alpha1.Contract{{Name: "front", State: v1alpha1.ContractRequested, Data: &v1alpha1.ContractData{Paths: []string{"/srv"}}}}
	web.Spec.Backups, web.Spec.Contracts[0].KeepSeconds = []v1alpha1.ContractBackup{{Contract: "front"}}, new(int32(0))
	if _, err := s.in("goes").Infras().Create(t.Context(), web, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	guest := ""
	s.eventually("a guest", func(ctx context.Context) (bool, error) {
		c, err := s.in("goes").ComputeContracts().Get(ctx, "infra-web-front", metav1.GetOptions{})
		if err != nil || c.Status.Phase != v1alpha1.ComputeHeld {
			return false, framework.IgnoreGone(err)
		}
		guest = market.BidKey(c.Status.Attempt.RFP.URI)
		skip := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: "%d"}}}`, v1alpha1.AnnotationSkipStopBackup, c.Generation+1)
		_, err = s.in("goes").ComputeContracts().Patch(ctx, c.Name, types.MergePatchType, skip, metav1.PatchOptions{})
		return true, err
	})
	stop := []byte(`[{"op": "add", "path": "/spec/contracts/0/powerState", "value": "Stopped"}]`)
	if _, err := s.in("goes").Infras().Patch(t.Context(), "web", types.JSONPatchType, stop, metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
	s.eventually("a stop without a backup", func(ctx context.Context) (bool, error) {
		c, err := s.in("goes").ComputeContracts().Get(ctx, "infra-web-front", metav1.GetOptions{})
		return err == nil && compute.LastWriteOf(c) == compute.WriteOutOfReach && compute.RequiresFinalBackup(c), err
	})
	if out, err := s.run(release.Options{Force: true, AbandonGuests: true}); err != nil { // The account works, so nothing is abandoned.
		t.Fatalf("the release failed: %v\n%s", err, out)
	}
	left, err := s.dev.Hosting.ManagedDeployments().List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range left.Items {
		if left.Items[i].Name == guest {
			t.Errorf("the guest still exists: %+v", left.Items[i].Status)
		}
	}
}
