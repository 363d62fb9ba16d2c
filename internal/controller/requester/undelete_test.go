package requester

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// An undelete request refers to a kept disk. A host that runs an earlier version ignores the
// reference and offers a new disk. The requester must not accept the new disk.
func TestUndeleteAcceptsOnlyTheKeptDisk(t *testing.T) {
	s := newScenario(t, &v1alpha1.ComputeContractSpec{}, ann, ben)
	s.decide()
	kept := v1alpha1.RecordReference{URI: "at://" + ann + "/computer.socialweb.market.receipt/old", CID: bidCID}
	s.Contract.Status.AuthorityID = "first"
	s.Contract.Status.Attempt.Undelete = &v1alpha1.AttemptUndelete{Receipt: kept, SSHHostKeys: []string{hostKey + " kept"}}

	s.bid(ann, "", "")
	s.decide()
	require.Contains(t, s.lost(ann), "a new disk instead of the kept one")
	s.Bids[0].Value.Undeletes = refOf(&kept)
	s.decide()
	require.Equal(t, ann, s.Contract.Status.Winner)

	s.receipt(market.ReceiptHeld)
	s.decide()
	require.Nil(t, s.Contract.Status.Receipt)
	s.receipt(market.ReceiptReleased)
	s.decide()
	require.Equal(t, v1alpha1.ComputeReleased, s.Contract.Status.Phase, "no other bidder is tried, and no replace policy applies")
	require.Contains(t, s.Contract.Status.Message, "its host keys are not those of the kept disk")
}
