package market

import (
	"fmt"
	"math/big"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// Free is the price of a guest that costs nothing.
var Free = Price{PerHour: new(big.Rat)}

// TooLarge compares the guest's CPU, memory and storage with the limit. It returns a message about
// the first resource that exceeds the limit, or "" if the guest fits. A resource is skipped if it
// is unset in either argument.
func TooLarge(guest, limit *socialweb.MarketRfp_Size) string {
	if guest == nil || limit == nil {
		return ""
	}
	for _, f := range []struct {
		name         string
		guest, limit *int64
		unit         func(int64) *resource.Quantity
	}{
		{"cpu", guest.CpuMillis, limit.CpuMillis, func(n int64) *resource.Quantity { return resource.NewMilliQuantity(n, resource.DecimalSI) }},
		{"memory", guest.MemoryBytes, limit.MemoryBytes, units.Bytes},
		{"storage", guest.StorageBytes, limit.StorageBytes, units.Bytes},
	} {
		if f.guest != nil && f.limit != nil && *f.guest > *f.limit {
			return fmt.Sprintf("its largest guest has %s %s, but %s was requested", f.name, f.unit(*f.limit), f.unit(*f.guest))
		}
	}
	return ""
}
