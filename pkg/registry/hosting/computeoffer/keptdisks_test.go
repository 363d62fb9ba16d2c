package computeoffer

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
	"socialweb.computer/infra-apiserver/pkg/registry"
)

func TestDeletingAnOfferWithKeptDisksWarns(t *testing.T) {
	o, warnings := &hosting.ComputeOffer{}, Kind().EndedGuests
	require.Empty(t, warnings(t.Context(), registry.Change{Old: o}))
	o.Status.KeptDisks = &hosting.KeptDisksStatus{Items: make([]hosting.KeptDisk, 2)}
	require.Empty(t, warnings(t.Context(), registry.Change{Old: o, New: o}))
	require.Len(t, warnings(t.Context(), registry.Change{Old: o}), 1)
}
