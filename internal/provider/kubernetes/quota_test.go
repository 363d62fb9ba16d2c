package kubernetes

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

func TestEvictionForAQuota(t *testing.T) {
	claim := func(class string, bytes int64) corev1.PersistentVolumeClaim {
		return *(&Provider{config: Config{StorageClass: class}}).claim(metav1.ObjectMeta{}, &provider.PlannedGuest{Storage: bytes})
	}
	const fastStorage = "fast" + classInfix + "requests.storage"
	for name, c := range map[string]struct {
		limit, hard, refusal string
		tenant               string // of the new claim
		want                 []string
		fits                 bool
	}{
		"one disk is enough":                 {limit: "requests.storage", hard: "49", want: []string{"old"}, fits: true},
		"the new disk counts for its tenant": {limit: "requests.storage", hard: "49", tenant: "b", want: []string{"other"}, fits: true},
		"two disks are required":             {limit: "requests.storage", hard: "35", want: []string{"old", "other"}, fits: true},
		"only the status of the quota lags":  {limit: "requests.storage", hard: "55", fits: true},
		"no eviction is enough":              {limit: "requests.storage", hard: "19"},
		"the number of claims":               {limit: "count/persistentvolumeclaims", hard: "4", want: []string{"old"}, fits: true},
		"a limit that is not about storage":  {limit: "secrets", hard: "1"},
		"the default class":                  {limit: fastStorage, hard: "25", refusal: "requested: " + fastStorage + "=10", want: []string{"new"}, fits: true},
		"a limit for another storage class":  {limit: fastStorage, hard: "25", refusal: "requested: not" + fastStorage + "=10"},
	} {
		t.Run(name, func(t *testing.T) {
			deleted, wanted := claim("fast", 100), claim("", 10)
			wanted.Annotations = map[string]string{annotationRef: `{"tenant":"` + c.tenant + `"}`}
			deleted.DeletionTimestamp = &metav1.Time{}
			existing := []corev1.PersistentVolumeClaim{claim("fast", 10), deleted}
			var kept []provider.KeptDisk
			for i, disk := range []struct {
				id, tenant, class string
				bytes             int64
			}{{"other", "b", "slow", 15}, {"old", "a", "slow", 10}, {"new", "a", "fast", 10}} {
				kept = append(kept, provider.KeptDisk{Ref: provider.Ref{Tenant: disk.tenant}, ID: disk.id, KeptAt: time.Unix(int64(i), 0), Bytes: disk.bytes})
				existing = append(existing, claim(disk.class, disk.bytes))
				existing[len(existing)-1].Labels = map[string]string{labelKept: keptKey("", disk.id)}
			}
			quota := corev1.ResourceQuota{Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourceName(c.limit): resource.MustParse(c.hard)}}}
			victims, fits := chooseVictims(claimLimits([]corev1.ResourceQuota{quota}, &wanted, c.refusal), &wanted, existing, kept)
			var got []string
			for i := range victims {
				got = append(got, victims[i].ID)
			}
			require.Equal(t, c.want, got)
			require.Equal(t, c.fits, fits)
		})
	}
}
