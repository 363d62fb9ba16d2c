package bidder

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

func TestPeriodOfAReleasedGuest(t *testing.T) {
	const offered, agreed = 7200, 3600
	for name, c := range map[string]struct {
		change func(*Observed)
		// The "override" field is the disk retention period that the bidder sets when it deletes
		// the guest. The "kept" field is the retention period that the final receipt reports.
		override *int64
		kept     time.Duration
	}{
		"held":                          {func(*Observed) {}, nil, agreed * time.Second},
		"declined":                      {func(s *Observed) { s.Deployment.Spec.KeepSeconds = new(int32(0)) }, nil, 0},
		"created by an earlier release": {func(s *Observed) { s.Deployment.Spec.KeepSeconds = nil }, new(int64(offered)), offered * time.Second},
		"at a provider without keeping": {func(s *Observed) { s.Offer.Status.KeptDisks = nil }, nil, 0},
		"never held": {func(s *Observed) {
			s.Receipt.Value.State, s.Receipt.Value.SshHostKeys = market.ReceiptClaimed, nil
			s.Deployment.Status = v1alpha1.ManagedDeploymentStatus{Phase: v1alpha1.DeploymentProvisioning}
		}, new(int64(0)), 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := runningGuest(t)
			s.Offer.Spec.KeepEndedSeconds, s.Offer.Status.KeptDisks = new(int32(offered)), &v1alpha1.KeptDisksStatus{Provider: "local"}
			s.Deployment.Spec.KeepSeconds, s.Receipt.Value.KeepSeconds = new(int32(agreed)), nil
			c.change(s)
			release(s)
			n := s.release()
			require.True(t, n.Delete)
			require.Equal(t, c.override, n.KeepSeconds)

			s.LastDeployment, s.Deployment = s.Deployment, nil
			s.LastDeployment.DeletionTimestamp = new(metav1.NewTime(start))
			if n.KeepSeconds != nil {
				metav1.SetMetaDataAnnotation(&s.LastDeployment.ObjectMeta, v1alpha1.AnnotationKeepSeconds, strconv.FormatInt(*n.KeepSeconds, 10))
			}
			s.Now = start.Add(time.Minute) // A late receipt must not promise more than the provider keeps.
			var want time.Time
			if c.kept > 0 {
				want = start.Add(c.kept)
			}
			require.Equal(t, want, market.KeptUntil(s.release().Receipt))
		})
	}
}

func TestOfferingHasKeepOnlyIfTheProviderKeeps(t *testing.T) {
	o := anOffer()
	o.Spec.KeepEndedSeconds = new(int32(60))
	require.NotContains(t, offering(o).Features, market.FeatureKeep)
	o.Status.KeptDisks = &v1alpha1.KeptDisksStatus{Provider: o.Spec.Provider}
	require.Contains(t, offering(o).Features, market.FeatureKeep)
	o.Spec.KeepEndedSeconds = new(int32(0))
	require.NotContains(t, offering(o).Features, market.FeatureKeep)
}
