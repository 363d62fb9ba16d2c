package backup

import (
	"context"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/controller/backup/backuptest"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A shop is a guest whose data, manifest and Secret have all changed from "first" to "second" since its backup.
type shop struct {
	*world
	guest               *backuptest.Guest
	infraErr, secretErr error
}

func newShop(t *testing.T) *shop {
	s, secret := &shop{world: newWorld(t)}, map[string][]byte{"token": []byte("first")}
	ref := v1alpha1.SecretReference{Name: "shop"}
	infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "shop", UID: "shop"}, Spec: v1alpha1.InfraSpec{
		Contracts: []v1alpha1.Contract{{Name: "db", VMName: "first"}}, Secrets: []v1alpha1.ContractSecret{{Contract: "db", SecretRef: ref}},
	}}
	s.r.Secrets = secretsFunc(func() (map[string][]byte, error) { return maps.Clone(secret), s.secretErr })
	s.r.Infra = func(context.Context, *v1alpha1.ComputeContract) (*v1alpha1.Infra, error) {
		return infra.DeepCopy(), s.infraErr
	}
	s.guest = s.serve("a", "first", func(c *v1alpha1.ComputeContract) {
		c.OwnerReferences, c.Spec.SecretsRef = []metav1.OwnerReference{*metav1.NewControllerRef(infra, v1alpha1.SchemeGroupVersion.WithKind("Infra"))}, &ref
	})
	s.guest.Delivered = maps.Clone(secret)
	s.wait(time.Hour)
	secret["token"], infra.Spec.Contracts[0].VMName = []byte("second"), "second"
	s.guest.Delivered, s.guest.Files[dataPath] = maps.Clone(secret), "second"
	return s
}

// wantNewest checks the versions of the data, the manifest and the Secret in the newest backup.
func (s *shop) wantNewest(data, manifest, secret string) {
	s.t.Helper()
	ctx := s.t.Context()
	repo, err := repository.Open(ctx, storage.Sub(s.files.Clone(), repositoryName), []string{password}, repository.Options{Clock: s.clock})
	require.NoError(s.t, err)
	list, err := repo.Snapshots(ctx)
	require.NoError(s.t, err)
	text, err := repo.Manifest(ctx, list[:1])
	require.NoError(s.t, err)
	require.Equal(s.t, "1:"+data, s.newest())
	require.Contains(s.t, text, `"vmName":"`+manifest+`"`)
	require.Equal(s.t, repo.SecretID(map[string][]byte{"token": []byte(secret)}), list[0].Secret)
}

func TestBackupIsRepeatedUntilItHasItsManifestAndSecret(t *testing.T) {
	for read, fail := range map[string]func(*shop, error){
		"Infra":  func(s *shop, err error) { s.infraErr = err },
		"Secret": func(s *shop, err error) { s.secretErr = err },
		"guest":  func(s *shop, err error) { s.fail("a", "HasSecret", err) },
	} {
		for kind, begin := range map[string]func(*shop){
			"scheduled": func(s *shop) { s.wait(time.Hour) },
			"move":      func(s *shop) { s.change("a", role(v1alpha1.DataFenced)) },
			"release":   func(s *shop) { s.change("a", release) },
		} {
			t.Run(read+"/"+kind, func(t *testing.T) {
				s := newShop(t)
				fail(s, context.DeadlineExceeded)
				begin(s)
				s.want("a", backedUp, v1alpha1.ReasonBackupFailed, "may lack its manifest or its Secret")
				require.Equal(t, "1:second", s.newest())
				count := len(s.data("a").Backups)
				s.wait(maxRoutineDelay)
				require.Len(t, s.data("a").Backups, count, "a retry adds no snapshot of the same data")
				require.Empty(t, s.data("a").FinalBackup)

				fail(s, nil)
				s.wait(maxRoutineDelay)
				s.wantNewest("second", "second", "second")
				require.Equal(t, kind != "scheduled", s.data("a").FinalBackup != "")
			})
		}
	}
}

func TestBackupKeepsTheLastManifestOrSecretThatItCouldHave(t *testing.T) {
	for _, err := range []error{
		apierrors.NewNotFound(v1alpha1.Resource("things"), "shop"),
		apierrors.NewForbidden(v1alpha1.Resource("things"), "shop", errors.New("no role")),
	} {
		pruned := newShop(t)
		pruned.secretErr = err
		pruned.change("a", release)
		require.True(t, pruned.data("a").Finished)
		pruned.wantNewest("second", "second", "first")

		hidden := newShop(t)
		hidden.infraErr = err
		hidden.wait(time.Hour)
		hidden.want("a", backedUp, v1alpha1.ReasonBackedUp)
		hidden.wantNewest("second", "first", "second")
	}
}

func TestEvacuationOnlyReportsAnUnreadManifest(t *testing.T) {
	s := newShop(t)
	s.infraErr = context.DeadlineExceeded
	s.change("a", condition(v1alpha1.ConditionEnding, metav1.ConditionTrue, v1alpha1.ReasonNotice), role(v1alpha1.DataFenced))
	require.NotEmpty(t, s.data("a").FinalBackup)
	s.want("a", backedUp, v1alpha1.ReasonBackupFailed, "may lack its manifest or its Secret")
}
