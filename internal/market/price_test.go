package market_test

import (
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
)

func TestReadPrice(t *testing.T) {
	for _, c := range []struct{ amount, currency, per, want, fails string }{
		{"0", "XXX", "month", "0", ""},
		{"0.000", "EUR", "hour", "0", ""},
		{"0.05", "EUR", "hour", "0.05 EUR/hour", ""},
		{"2.4", "EUR", "day", "0.1 EUR/hour", ""},
		{"730", "USD", "month", "1 USD/hour", ""},
		{"120", "USD", "hour", "120 USD/hour", ""},
		{"-1", "EUR", "hour", "", "amount"},
		{"1e9", "EUR", "hour", "", "amount"},
		{"1234567890123", "EUR", "hour", "", "amount"},
		{strings.Repeat("9", 500), "EUR", "hour", "", "amount"},
		{"1", "EUR", "week", "", "per"},
		{"1", "eur", "hour", "", "currency"},
		{"1", "", "hour", "", "currency"},
	} {
		p, err := market.ReadPrice(&socialweb.MarketBid_Price{Amount: c.amount, Currency: c.currency, Per: c.per})
		switch {
		case c.fails != "" && (err == nil || !strings.HasPrefix(err.Error(), c.fails) || len(err.Error()) > 200):
			t.Errorf("%.20s %s/%s: %v, want a short error about the field %s", c.amount, c.currency, c.per, err, c.fails)
		case c.fails == "" && (err != nil || p.String() != c.want):
			t.Errorf("%s %s/%s: %s, %v, want %s", c.amount, c.currency, c.per, p, err, c.want)
		}
	}
	if p, err := market.ReadPrice(nil); err != nil || p.String() != "0" {
		t.Errorf("ReadPrice(nil) = %s, %v; want 0", p, err)
	}
}

func TestPriceExceeds(t *testing.T) {
	for _, c := range []struct{ price, limit, want string }{
		{"0", "0", ""},
		{"0", "1 EUR/hour", ""},
		{"0.05 EUR/hour", "0", "it costs 0.05 EUR/hour, but only free guests are allowed"},
		{"1 EUR/hour", "1 EUR/hour", ""},
		{"24 EUR/day", "1 EUR/hour", ""},
		{"25 EUR/day", "1 EUR/hour", "it costs 1.041667 EUR/hour, but the limit is 1 EUR/hour"},
		{"0.01 USD/hour", "1 EUR/hour", "its price is in USD, but the price limit is in EUR"},
	} {
		if got := parse(t, c.price).Exceeds(parse(t, c.limit)); got != c.want {
			t.Errorf("price %s with limit %s: got %q, want %q", c.price, c.limit, got, c.want)
		}
	}
}

func parse(t *testing.T, s string) market.Price {
	t.Helper()
	p, err := market.ParsePrice(s)
	if err != nil {
		t.Fatal(err)
	}
	return p
}
