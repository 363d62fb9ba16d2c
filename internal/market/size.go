package market

import (
	"fmt"
	"math/big"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
)

// Free is no price.
var Free = Price{PerHour: new(big.Rat)}

// TooLarge says what of a guest is beyond what one may have; "": nothing. What either side
// leaves out isn't bounded.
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
		{"memory", guest.MemoryBytes, limit.MemoryBytes, func(n int64) *resource.Quantity { return resource.NewQuantity(n, resource.BinarySI) }},
		{"storage", guest.StorageBytes, limit.StorageBytes, func(n int64) *resource.Quantity { return resource.NewQuantity(n, resource.BinarySI) }},
	} {
		if f.guest != nil && f.limit != nil && *f.guest > *f.limit {
			return fmt.Sprintf("its largest guest has %s %s, and %s is asked for", f.name, f.unit(*f.limit), f.unit(*f.guest))
		}
	}
	return ""
}
