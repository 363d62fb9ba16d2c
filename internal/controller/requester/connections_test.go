package requester

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestConnectionsRequireAListedHostWithTheFeature(t *testing.T) {
	c := &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{v1alpha1.AnnotationConnected: "true"}}}
	require.True(t, confidential(c))
	require.Contains(t, missingFeature(c, []string{market.FeaturePower}), market.FeatureConnections)
	require.Empty(t, missingFeature(c, []string{market.FeatureConnections}))
}
