package problem

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARecreatedOfferAdvisesItsRebuild(t *testing.T) {
	w := withCondition(onOffer, "RecoveryNeeded=True", "UnknownClaimant")
	w.Offers[0].Name = "pods"
	require.Equal(t, []string{"rebuild", "--offer", "pods"}, List(w, now)[0].Command)
}
