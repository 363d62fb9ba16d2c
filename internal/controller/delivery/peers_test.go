package delivery

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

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

func TestTheListsOfAGrowingDeploymentCostTwoWrites(t *testing.T) {
	w := newWorld(t)
	var siblings []*machine
	for _, name := range []string{"a", "b", "c", "d"} {
		w.d.Spec.Contracts = append(w.d.Spec.Contracts, v1alpha1.Contract{Name: name})
		m := w.add(len(w.d.Spec.Contracts)-1, name, &w.d.Status.Requests)
		m.Status.Receipt, m.Status.Endpoints = nil, []v1alpha1.ContractEndpoint{{Name: "ssh", Address: name + ".example.com", Port: 22}}
		siblings = append(siblings, m)
	}
	stored := sets.New[string]()
	for i, m := range siblings {
		m.Status.Receipt = &v1alpha1.ContractReceipt{}
		w.settle()
		require.Equal(t, i+1, strings.Count(w.web.peers, "\n"), "every list is delivered")
		stored.Insert(w.web.Status.Attempt.PeersDigest)
	}
	require.Equal(t, sets.New(interimDigest, peers(w.web.peers).digest()), stored)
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
