package market_test

import (
	"fmt"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/market"
)

// priceSpellings maps the usual spellings of a price to their meaning.
var priceSpellings = map[string]string{
	"0.05 EUR/hour": "0.05 EUR/hour", "0.05 eur/h": "0.05 EUR/hour", "EUR 0.05 per hour": "0.05 EUR/hour",
	"0,05 EUR/hour": "0.05 EUR/hour", "0,050 EUR/hour": "0.050 EUR/hour", " .05EUR / Hr ": "0.05 EUR/hour",
	"€5/month": "5 EUR/month", "5€/mo": "5 EUR/month", "5 euros a month": "5 EUR/month", "€5 EUR monthly": "5 EUR/month",
	"£1,50 per day": "1.50 GBP/day", "US$5/month": "5 USD/month", "$5 CAD/month": "5 CAD/month",
	"1.000 XTS/month": "1.000 XTS/month", "0 EUR/hour": "0 EUR/hour",
	"free": "", "Free": "", "0": "", "0.00": "", "$0": "", "0 EUR": "",
}

func TestParsePriceTextAcceptsUsualSpellings(t *testing.T) {
	for text, want := range priceSpellings {
		p, err := market.ParsePriceText(text)
		got := ""
		if p != nil {
			got = fmt.Sprintf("%s %s/%s", p.Amount, p.Currency, p.Per)
		}
		if err != nil || got != want {
			t.Errorf("ParsePriceText(%q) = %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestParsePriceErrorShowsAnExample(t *testing.T) {
	for text, want := range map[string]string{
		"5": "currency is missing", "5 per day": "currency is missing", "5 EUR": "period must be", "5 EUR/week": "period must be",
		"5 EUR/m": "period must be", "$5/month": "several currencies", "5 dollars/month": "not a three-letter currency code",
		"€5 USD/month": "only one currency", "1,000 EUR/month": "comma is ambiguous", "1.000,50 EUR/month": "no thousands separator",
		"-5 EUR/day": "negative", "EUR -5/day": "negative", "5\u00a0EUR/day": "non-breaking space", "1234567890123 EUR/day": "12 digits",
		"1e9 EUR/day": "must consist of", "cheap": "must consist of", strings.Repeat("9", 1<<20): "too long",
	} {
		_, err := market.ParsePrice(text)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.HasSuffix(err.Error(), `write it like "0.05 EUR/hour", or 0`) || len(err.Error()) > 300 {
			t.Errorf("ParsePrice(%.40q) returned %.300v, want a short error with %q and an example", text, err, want)
		}
	}
}

// Every accepted price must be valid in a record, and its standard spelling must parse to the same
// price.
func FuzzParsePriceText(f *testing.F) {
	for text := range priceSpellings {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := market.ParsePriceText(text)
		if err != nil || p == nil {
			return
		}
		if _, err := market.ReadPrice(p); err != nil {
			t.Fatalf("%q parses to %+v, which is invalid in a record: %v", text, p, err)
		}
		standard := fmt.Sprintf("%s %s/%s", p.Amount, p.Currency, p.Per)
		again, err := market.ParsePriceText(standard)
		if err != nil || again == nil || again.Amount != p.Amount || again.Currency != p.Currency || again.Per != p.Per {
			t.Fatalf("ParsePriceText(%q) = %+v, %v; want %+v", standard, again, err, p)
		}
	})
}
