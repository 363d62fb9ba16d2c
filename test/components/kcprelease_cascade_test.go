package components

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// cascade deletes an object with the given propagation policy. It returns a function that waits
// until the object is gone.
func (s *fixture) cascade(ws, resource, name string, policy metav1.DeletionPropagation) (await func()) {
	s.Helper()
	client := s.in(ws).RESTClient()
	require.NoError(s, client.Delete().Resource(resource).Name(name).Body(&metav1.DeleteOptions{PropagationPolicy: &policy}).Do(s.Context()).Error())
	return func() {
		s.Helper()
		s.eventually("the deletion of "+resource+"/"+name, func(ctx context.Context) (bool, error) {
			err := client.Get().Resource(resource).Name(name).Do(ctx).Error()
			return apierrors.IsNotFound(err), ignoreNotFound(err)
		})
	}
}

func TestCascadingDeletionNeedsNoGarbageCollector(t *testing.T) {
	t.Parallel()
	for _, policy := range []metav1.DeletionPropagation{metav1.DeletePropagationForeground, metav1.DeletePropagationOrphan} {
		t.Run(strings.ToLower(string(policy)), func(t *testing.T) {
			t.Parallel()
			s := newFixture(t)
			s.populate()
			ctx, client := t.Context(), s.in("goes")
			_, err := client.Infras().Patch(ctx, "web", types.MergePatchType, []byte(`{"spec":{"record":{"deletionPolicy":"Retain"}}}`), metav1.PatchOptions{})
			require.NoError(t, err)

			await := s.cascade("goes", "infras", "web", policy)
			s.eventually("the release of the guest", func(ctx context.Context) (bool, error) {
				cc, err := client.ComputeContracts().Get(ctx, "infra-web-front", metav1.GetOptions{})
				return err == nil && cc.Spec.Release, err
			})
			web, err := client.Infras().Get(ctx, "web", metav1.GetOptions{})
			require.NoError(t, err)
			require.Contains(t, web.Finalizers, v1alpha1.FinalizerRelease, "the Infra must wait for its guest")
			_, err = client.ComputeContracts().Patch(ctx, "infra-web-front", types.MergePatchType, []byte(`{"status":{"phase":"Released"}}`), metav1.PatchOptions{}, "status")
			require.NoError(t, err)
			await()
			s.requirePublished("web", "released")

			s.cascade("goes", "ephemeralinfras", "job", policy)()
			s.cascade("goes", "computecontracts", "alone", policy)()
			s.cascade("goes", "infracollections", "alices", policy)()
			_, err = client.Infras().Get(ctx, "alices", metav1.GetOptions{})
			require.Equal(t, policy == metav1.DeletePropagationOrphan, err == nil, "only orphan keeps the collection's child; error: %v", err)
			s.cascade("goes", "atprotorepos", "bob", policy)()
			s.cascade("default", "infras", "alices", policy)()

			quota := &hosting.TenantQuota{ObjectMeta: metav1.ObjectMeta{Name: s.bob.DID}}
			_, err = s.dev.Hosting.TenantQuotas().Create(ctx, quota, metav1.CreateOptions{})
			require.NoError(t, err)
			require.NoError(t, s.dev.Hosting.TenantQuotas().Delete(ctx, quota.Name, metav1.DeleteOptions{PropagationPolicy: &policy}))
			s.eventually("the deletion of the TenantQuota", func(ctx context.Context) (bool, error) {
				_, err := s.dev.Hosting.TenantQuotas().Get(ctx, quota.Name, metav1.GetOptions{})
				return apierrors.IsNotFound(err), ignoreNotFound(err)
			})
		})
	}
}

func TestUnbindingPublishesAnEndedGuest(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.populate()
	ctx, client := t.Context(), s.in("goes")
	_, err := client.ComputeContracts().Patch(ctx, "infra-web-front", types.MergePatchType, []byte(`{"status":{"phase":"Released"}}`), metav1.PatchOptions{}, "status")
	require.NoError(t, err)
	s.eventually("the phase Released", func(ctx context.Context) (bool, error) {
		web, err := client.Infras().Get(ctx, "web", metav1.GetOptions{})
		return err == nil && web.Status.Phase == v1alpha1.PhaseReleased, err
	})
	_, err = client.Infras().Patch(ctx, "web", types.MergePatchType, []byte(`{"spec":{"record":null}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	s.requirePublished("web", "released")
}
