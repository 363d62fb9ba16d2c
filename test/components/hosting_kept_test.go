package components

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// keptDisks is a provider that has only kept disks. It cannot delete the disk named "stuck".
type keptDisks struct {
	provider.Provider
	provider.Keeper
	disks   []provider.KeptDisk
	listErr error
	deleted []string
}

func (*keptDisks) OwnDisk() bool { return true }

func (k *keptDisks) Kept(context.Context) ([]provider.KeptDisk, error) { return k.disks, k.listErr }

func (k *keptDisks) DeleteKept(_ context.Context, disk *provider.KeptDisk) error {
	if disk.Identity == "stuck" {
		return errors.New("s3cret")
	}
	k.deleted = append(k.deleted, disk.Workspace+"/"+disk.Identity)
	return nil
}

func TestOnlyExpiredAndNamedKeptDisksAreDeleted(t *testing.T) {
	now := time.Now()
	disk := func(workspace, name string, left time.Duration) provider.KeptDisk {
		return provider.KeptDisk{Ref: provider.Ref{Workspace: workspace, Identity: name}, Plan: &provider.Plan{}, KeptUntil: now.Add(left)}
	}
	p := &keptDisks{listErr: errors.New("s3cret"), disks: []provider.KeptDisk{
		disk("default", "expired", 0), disk("default", "named", time.Hour), disk("other", "named", time.Hour),
		disk("default", "soon", time.Second), disk("default", "stuck", time.Hour),
	}}
	offer := &v1alpha1.ComputeOffer{Spec: v1alpha1.ComputeOfferSpec{Provider: "local"}}
	offer.Annotations = map[string]string{v1alpha1.AnnotationDeleteKeptDisks: "stuck, named"}
	offer.Status.KeptDisks = &v1alpha1.KeptDisksStatus{Provider: "local", Items: []v1alpha1.KeptDisk{
		{Name: "elsewhere", Host: "there", KeptUntil: metav1.NewTime(now.Add(time.Hour))}, {Name: "lost", Host: "there"},
	}}
	var listed []string
	r := &hosting.KeptReconciler{
		Providers: map[string]provider.Provider{"local": p}, Host: "here", Clock: testingclock.NewFakePassiveClock(now),
		Offers: func() []*v1alpha1.ComputeOffer { return []*v1alpha1.ComputeOffer{offer} },
		UpdateOffer: func(_ context.Context, _ string, o *v1alpha1.ComputeOffer) error {
			for _, d := range o.Status.KeptDisks.Items {
				listed = append(listed, d.Name)
			}
			return nil
		},
	}
	_, err := r.Reconcile(t.Context(), "local")
	require.Error(t, err)
	require.Empty(t, p.deleted, "the list has failed")
	require.Empty(t, listed, "the list has failed")

	p.listErr = nil
	requeueAt, err := r.Reconcile(t.Context(), "local")
	require.Error(t, err)
	require.NotContains(t, err.Error(), "s3cret")
	require.Equal(t, []string{"default/expired", "default/named"}, p.deleted)
	require.ElementsMatch(t, []string{"elsewhere", "soon", "stuck"}, listed)
	require.Equal(t, now.Add(time.Second), requeueAt)
}
