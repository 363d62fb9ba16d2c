package requester

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestPeersListTheActiveGuestOfAMove(t *testing.T) {
	peer := func(contract, address string, role v1alpha1.DataRole) *v1alpha1.ComputeContract {
		return &v1alpha1.ComputeContract{
			ObjectMeta: metav1.ObjectMeta{Name: address, Labels: map[string]string{v1alpha1.LabelContract: contract}},
			Spec:       v1alpha1.ComputeContractSpec{DataRole: role},
			Status: v1alpha1.ComputeContractStatus{
				Receipt: &v1alpha1.ContractReceipt{}, Attempt: &v1alpha1.ContractAttempt{},
				Endpoints: []v1alpha1.ContractEndpoint{{Name: "ssh", Address: address, Port: 22}},
			},
		}
	}
	for role, want := range map[v1alpha1.DataRole]string{v1alpha1.DataStandby: "db ssh 10.0.0.1 22", v1alpha1.DataActive: "db ssh 10.0.0.2 22"} {
		siblings := []*v1alpha1.ComputeContract{peer("db", "10.0.0.1", v1alpha1.DataFenced), peer("db", "10.0.0.2", role)}
		require.Contains(t, string(peerList(peer("web", "10.0.0.3", ""), siblings)), want)
	}
}

func TestConnectionsRequireAListedHostWithTheFeature(t *testing.T) {
	c := &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{v1alpha1.AnnotationConnected: "true"}}}
	require.True(t, confidential(c))
	require.Contains(t, missingFeature(c, []string{market.FeaturePower}), market.FeatureConnections)
	require.Empty(t, missingFeature(c, []string{market.FeatureConnections}))
}
