package backup

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A lostMachine has left a storage, in which each backup has its own version of both the data and the Secret.
type lostMachine struct {
	files *teststorage.Memory
	data  *v1alpha1.ContractData
	// versions maps the ID of each backup to its version.
	versions map[string]string
}

// loseMachine takes one backup for each value, which says whether that backup is inconsistent.
func loseMachine(t *testing.T, maxPause int32, inconsistent ...bool) lostMachine {
	w, secret := newWorld(t), fixedSecret{}
	m := lostMachine{w.files, &v1alpha1.ContractData{Paths: []string{dataPath}, MaxPauseSeconds: &maxPause}, map[string]string{}}
	infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "shop", UID: "shop"}, Spec: v1alpha1.InfraSpec{
		Contracts: []v1alpha1.Contract{{Name: "db", Data: m.data}}, Secrets: []v1alpha1.ContractSecret{{Contract: "db", SecretRef: v1alpha1.SecretReference{Name: "shop"}}},
	}}
	w.r.Secrets = secret
	w.r.Infra = func(context.Context, *v1alpha1.ComputeContract) (*v1alpha1.Infra, error) {
		return infra.DeepCopy(), nil
	}
	g := w.serve("old", "", func(c *v1alpha1.ComputeContract) {
		c.Spec.Data, c.OwnerReferences = m.data, []metav1.OwnerReference{*metav1.NewControllerRef(infra, v1alpha1.SchemeGroupVersion.WithKind("Infra"))}
	})
	for i, changing := range inconsistent {
		version := strconv.Itoa(i)
		secret["token"] = []byte(version)
		g.Files[dataPath], g.Delivered, g.Inconsistent = version, maps.Clone(secret), ""
		if changing {
			g.Inconsistent = "a file has changed"
		}
		w.clock.Step(time.Second)
		w.change("old", annotate(v1alpha1.AnnotationBackup, version))
		m.versions[w.data("old").Backups[0].ID] = version
	}
	return m
}

// rehearseAndRecover returns the rehearsal's error, or the version that a new guest has received as the rehearsal has announced.
func (m lostMachine) rehearseAndRecover(t *testing.T, savedPassword string, readSecret bool) (string, error) {
	w, q := newWorld(t), verification
	w.useStorage(m.files.Clone())
	q.Passwords, q.ReadSecret, q.Inspect = []string{savedPassword}, readSecret, &recovery.Inspection{OnlyPasswords: true}
	answer, err := Answer(t.Context(), w.storage, "", q)
	require.Equal(t, m.files.Files(), w.files.Files(), "the rehearsal has changed the storage")
	if err != nil {
		return "", err
	}
	w.storage.Password = savedPassword
	g := w.rent("new", func(c *v1alpha1.ComputeContract) { c.Spec.Data = m.data })
	w.settle()
	require.EqualValues(t, 2, w.data("new").Generation, w.get("new").Status.Conditions)
	require.Equal(t, answer.Report.Backup.ID, w.data("new").Restored)
	version := m.versions[answer.Report.Backup.ID]
	require.Equal(t, version, g.Files[dataPath])
	if readSecret && version != "" {
		secret, err := recovery.OpenSecret(answer.SealedSecret, q.Passwords)
		require.NoError(t, err)
		require.Equal(t, version, string(secret.Data["token"]))
	}
	return version, nil
}

func TestSecretIsThatOfTheRestoredBackup(t *testing.T) {
	for maxPause, want := range map[int32]string{0: "1", 10: "0"} {
		version, err := loseMachine(t, maxPause, false, true).rehearseAndRecover(t, password, true)
		require.NoError(t, err)
		require.Equal(t, want, version)
	}
}

// File names are random, so a seed determines only the directories of the damaged files. The log has the rest.
func TestPassedRehearsalPredictsTheRecovery(t *testing.T) {
	t.Parallel()
	const seeds = 200
	passed := 0
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			oneIn := func(n int) bool { return random.IntN(n) == 0 }
			m, saved := loseMachine(t, random.Int32N(2), oneIn(3), oneIn(3), oneIn(3)), password
			for range 1 + random.IntN(4) {
				files := m.files.Files()
				switch name := slices.Sorted(maps.Keys(files))[random.IntN(len(files))]; {
				case oneIn(20):
					saved = "another password"
				case oneIn(2):
					t.Log("remove", name)
					require.NoError(t, m.files.Remove(t.Context(), name))
				default:
					length := int(random.Float64() * float64(len(files[name])))
					t.Log("truncate", name, "from", len(files[name]), "to", length)
					require.NoError(t, m.files.Save(t.Context(), name, files[name][:length]))
				}
			}
			if _, err := m.rehearseAndRecover(t, saved, seed%20 == 0); err == nil { // Sealing a Secret is slow.
				passed++
			}
		})
	}
	require.InDelta(t, seeds/2, passed, seeds*0.4, "both results must be common")
}

func TestQueryFindsWhatWouldStopTheRestore(t *testing.T) {
	w := newWorld(t)
	w.serve("old", "rows")
	w.storage.Backend = storage.ReadOnly(w.files)
	for want, inspection := range map[string]recovery.Inspection{
		"cannot write":                     {Write: true},
		"lost the newest backup, 01234567": {Latest: "0123456789"},
		`data.from is "none"`:              {Data: &v1alpha1.ContractData{From: v1alpha1.FromNone}},
	} {
		q := verification
		q.Inspect = &inspection
		_, err := Answer(t.Context(), w.storage, "", q)
		require.ErrorContains(t, err, want)
	}

	require.NoError(t, w.files.Remove(t.Context(), repositoryName+"/config"))
	answer, err := Answer(t.Context(), w.storage, "", recovery.BackupRequest{})
	require.NoError(t, err)
	require.Equal(t, []recovery.BackupQuery{verification.BackupQuery}, answer.Repositories, "a damaged repository must not look absent")
}

// The snapshot is the only source, because a lost machine leaves no status.
func TestQueryReportsWhatTheBackupLacks(t *testing.T) {
	w := newWorld(t)
	a := w.serve("old", "rows")
	a.OutsideLinks = []string{"/srv/db/photos -> /mnt/photos"}
	w.wait(time.Hour)
	q := verification
	q.Inspect = &recovery.Inspection{Data: &v1alpha1.ContractData{Paths: []string{dataPath + "/tables", "/srv/db2"}}}
	answer, err := Answer(t.Context(), w.storage, "", q)
	require.NoError(t, err)
	require.Equal(t, []string{"/srv/db2"}, answer.Report.MissingPaths)
	require.Equal(t, a.OutsideLinks, answer.Report.OutsideLinks)
}
