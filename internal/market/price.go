package market

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// hours maps each billing period to its length in hours.
var hours = map[string]int64{"hour": 1, "day": 24, "month": 730}

var (
	amounts    = regexp.MustCompile(`^\d{1,12}(\.\d{1,9})?$`)
	currencies = regexp.MustCompile(`^[A-Z]{3}$`)
)

// Price is the hourly cost of a guest.
type Price struct {
	PerHour  *big.Rat
	Currency string // empty if the guest is free
}

// ReadPrice parses the price in a record. A nil price means that the guest is free.
func ReadPrice(p *socialweb.MarketBid_Price) (Price, error) {
	if p == nil {
		return Price{PerHour: new(big.Rat)}, nil
	}
	per, ok := hours[p.Per]
	switch {
	case !amounts.MatchString(p.Amount):
		return Price{}, fmt.Errorf("amount %q: not a number like 0.05", printable.Value(p.Amount))
	case !ok:
		return Price{}, fmt.Errorf("per %q: must be hour, day or month", printable.Value(p.Per))
	case !currencies.MatchString(p.Currency):
		return Price{}, fmt.Errorf("currency %q: must be three letters, like EUR", printable.Value(p.Currency))
	}
	amount, _ := new(big.Rat).SetString(p.Amount)
	if amount.Sign() == 0 {
		return Price{PerHour: amount}, nil
	}
	return Price{amount.Quo(amount, new(big.Rat).SetInt64(per)), p.Currency}, nil
}

// Exceeds returns why p is not within limit, or "" if it is.
func (p Price) Exceeds(limit Price) string {
	switch {
	case p.PerHour.Sign() == 0:
		return ""
	case limit.Currency == "":
		return "it costs " + p.String() + ", but only free guests are allowed"
	case p.Currency != limit.Currency:
		return "its price is in " + p.Currency + ", but the price limit is in " + limit.Currency
	case p.PerHour.Cmp(limit.PerHour) > 0:
		return "it costs " + p.String() + ", but the limit is " + limit.String()
	}
	return ""
}

// String formats the price for display.
func (p Price) String() string {
	if p.Currency == "" {
		return "0"
	}
	amount := strings.TrimRight(strings.TrimRight(p.PerHour.FloatString(6), "0"), ".")
	return amount + " " + p.Currency + "/hour"
}
