package delivery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestPeersAreDeliveredOnce(t *testing.T) {
	w := newWorld(t)
	for _, m := range w.machines {
		m.Status.Endpoints = []v1alpha1.ContractEndpoint{{Name: "ssh", Address: m.Name + ".example.com", Port: 22}}
	}
	w.db.down = true
	w.settle()
	require.Equal(t, "db ssh db.example.com 22\nweb ssh web.example.com 22\n", w.web.peers)
	require.Empty(t, w.web.reason(v1alpha1.ConditionPeersCurrent))
	require.Equal(t, v1alpha1.ReasonPeersNotDelivered, w.db.reason(v1alpha1.ConditionPeersCurrent))

	w.db.down = false
	w.restart()
	w.settle()
	require.Equal(t, w.web.peers, w.db.peers)
	require.Empty(t, w.db.reason(v1alpha1.ConditionPeersCurrent))
	require.Equal(t, 1, w.web.logins, "the status remembers what the guest has")

	w.db.Spec.Release = true
	w.settle()
	require.Equal(t, "web ssh web.example.com 22\n", w.web.peers)
}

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

func TestPeersDelayGrowsWithPendingSiblings(t *testing.T) {
	pending := &v1alpha1.ComputeContract{}
	held := &v1alpha1.ComputeContract{Status: v1alpha1.ComputeContractStatus{Receipt: &v1alpha1.ContractReceipt{}}}
	failed := &v1alpha1.ComputeContract{Status: v1alpha1.ComputeContractStatus{Phase: v1alpha1.ComputeFailed}}
	require.Equal(t, 500*time.Millisecond, peersDelay([]*v1alpha1.ComputeContract{held, failed}))
	require.Equal(t, 900*time.Millisecond, peersDelay([]*v1alpha1.ComputeContract{held, pending, pending}))
}
