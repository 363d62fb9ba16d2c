package bidder

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
)

func TestHostSeesASizeInTheTenantsUnit(t *testing.T) {
	for want, bytes := range map[string]int64{"2G": 2e9, "1500M": 15e8, "2Gi": 2 << 30, "1000Mi": 1000 << 20} {
		size := requestedSize(&socialweb.MarketRfp_Size{MemoryBytes: &bytes, StorageBytes: &bytes})
		require.Equal(t, []string{want, want}, []string{size.Memory.String(), size.Storage.String()})
	}
}
