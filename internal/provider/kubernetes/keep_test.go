//go:build e2e

package kubernetes

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

func (w *world) keep(p *Provider, d *provider.Deployment, token int64) error {
	return p.Keep(w.Context(), d.Ref, token, time.Now().Add(time.Hour))
}

// successorOf returns a new deployment that undeletes the disk of d. The rest of its spec is copied
// from d.
func successorOf(d *provider.Deployment, identity string) *provider.Deployment {
	successor := large(identity, 1)
	successor.Spec = d.Spec.DeepCopy()
	successor.Spec.KeptDisk = d.Identity
	return successor
}

func (w *world) keptIDs(p *Provider) (ids []string) {
	w.Helper()
	disks, err := p.Kept(w.Context())
	require.NoError(w, err)
	for i := range disks {
		ids = append(ids, disks[i].ID)
	}
	return ids
}

// The test does not run in parallel, because an emulated machine needs a whole CPU core to boot.
func TestAnUndeletedGuestHasItsFiles(t *testing.T) {
	for name, workload := range map[string]v1alpha1.Workload{"pod": {Name: "main"}, "virtual machine": machine()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, key, d := newWorld(t), testguest.NewKey(t), large("web", 1)
			d.Spec.Workloads[0], d.Spec.SSHAuthorizedKeys = workload, []string{string(testguest.Line(key))}
			p, successor := w.provider(), successorOf(d, "heir")
			before := w.reconcile(p, d, 1, v1alpha1.GuestRunning)
			w.run(&before, key, "i-1", "echo data >> /root/file; sync")
			require.NoError(t, w.keep(p, d, 1))
			require.NoError(t, p.Undelete(t.Context(), successor, 1))
			after := w.reconcile(p, successor, 1, v1alpha1.GuestRunning)
			require.Equal(t, before.SSHHostKeys, after.SSHHostKeys)
			require.Equal(t, "data\n", w.run(&after, key, "i-2", "cat /root/file"))
		})
	}
}

// The test pauses a provider call before one of its requests, and repeats this for every request.
// During the pause, newer calls delete the guest and keep its disk. In some cases, they also
// undelete the disk into another deployment. When the paused call resumes, it must not harm the
// disk's PersistentVolumeClaim or Secret.
func TestAStaleCallNeverHarmsAKeptDisk(t *testing.T) {
	t.Parallel()
	for _, call := range []string{"Apply", "Keep", "Undelete"} {
		t.Run(call, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			p := w.provider()
			var disks []string
			for n, paused := 0, true; paused; n++ {
				d := large(fmt.Sprint("first-", n), 1)
				owner, last := d, successorOf(d, fmt.Sprint("last-", n))
				require.NoError(t, w.apply(p, d, 1))
				disks = slices.Compact(slices.Sorted(slices.Values(append(disks, w.disks()...))))
				paused = false
				stale := w.provider(interceptRequest(n, func() error {
					paused = true
					if err := w.keep(p, owner, 3); err != nil || call == "Undelete" {
						return err
					}
					return errors.Join(p.Undelete(t.Context(), last, 1), w.apply(p, last, 1))
				}))
				var err error
				switch call {
				case "Apply":
					err = w.apply(stale, d, 2)
				case "Keep":
					err = w.keep(stale, d, 2)
				default:
					require.NoError(t, w.keep(p, d, 1))
					owner = successorOf(d, fmt.Sprint("second-", n))
					err = stale.Undelete(t.Context(), owner, 2)
				}
				if paused != errors.Is(err, provider.ErrStaleToken) || !paused && err != nil {
					t.Fatalf("the call returned %v, want ErrStaleToken only if it paused before request %d (%t)", err, n, paused)
				}
			}
			w.waitForGC()
			require.ElementsMatch(t, disks, w.disks())
			left, err := w.cluster.CoreV1().PersistentVolumeClaims(w.namespace).List(t.Context(), metav1.ListOptions{})
			require.NoError(t, err)
			for i := range left.Items {
				require.Nil(t, left.Items[i].DeletionTimestamp, left.Items[i].Name)
			}
		})
	}
}

func TestAQuotaEvictsOnlyAsManyDisksAsRequired(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	p, quotas := w.provider(), w.cluster.CoreV1().ResourceQuotas(w.namespace)
	for _, name := range []string{"a", "b", "c"} {
		require.NoError(t, errors.Join(w.apply(p, large(name, 1), 1), w.keep(p, large(name, 1), 1)))
	}
	quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: "storage"}}
	quota.Spec.Hard = corev1.ResourceList{corev1.ResourceRequestsStorage: resource.MustParse("30Gi")}
	_, err := quotas.Create(t.Context(), quota, metav1.CreateOptions{})
	require.NoError(t, err)
	testwait.Until(t, "the status of the quota", func() error {
		if quota, err = quotas.Get(t.Context(), quota.Name, metav1.GetOptions{}); err == nil && len(quota.Status.Used) == 0 {
			err = errors.New("status.used is empty")
		}
		return err
	})

	huge := large("huge", 1)
	huge.Spec.Workloads[0].Storage = new(resource.MustParse("31Gi"))
	require.ErrorContains(t, w.apply(p, huge, 1), "exceeded quota")
	require.Len(t, w.keptIDs(p), 3)
	testwait.Until(t, "Apply to create a new disk", func() error { return w.apply(p, large("new", 1), 1) })
	require.ElementsMatch(t, []string{"b", "c"}, w.keptIDs(p))
}

func TestAPlanThatExceedsTheAnnotationsIsKept(t *testing.T) {
	t.Parallel()
	w, d := newWorld(t), large("web", 1)
	d.Spec.SSHAuthorizedKeys = slices.Repeat([]string{strings.Repeat("k", 8000)}, 40)
	p, successor := w.provider(), successorOf(d, "heir")
	require.NoError(t, errors.Join(w.apply(p, d, 1), w.keep(p, d, 1), p.Delete(t.Context(), d.Ref, 1), p.Undelete(t.Context(), successor, 1)))
	o, err := p.Observe(t.Context(), successor.Ref)
	require.NoError(t, err)
	require.True(t, slices.Equal(d.Spec.SSHAuthorizedKeys, o.Ledger.Plan.SSHAuthorizedKeys), "the undeleted plan has other keys")
}
