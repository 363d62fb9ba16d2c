package market

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

var (
	// periodSuffix splits a price into its cost and its period.
	periodSuffix = regexp.MustCompile(`(?i)^(.*?)(?:(?: ?/ ?| per | an? )(.*)| (hourly|daily|monthly))$`)
	// costParts splits a cost into a leading currency, the amount and a trailing currency.
	costParts = regexp.MustCompile(`^([\pL\p{Sc}]*) ?(-?[\d.,]*\d) ?([\pL\p{Sc}]*)$`)
	// thousands matches an amount whose comma can be a thousands separator.
	thousands = regexp.MustCompile(`^[1-9]\d{0,2},\d{3}$`)

	periodNames = map[string]string{
		"h": "hour", "hr": "hour", "hour": "hour", "hours": "hour", "hourly": "hour",
		"d": "day", "day": "day", "days": "day", "daily": "day",
		"mo": "month", "mon": "month", "mth": "month", "month": "month", "months": "month", "monthly": "month",
	}
	currencyNames = map[string]string{"€": "EUR", "euro": "EUR", "euros": "EUR", "£": "GBP", "us$": "USD", "₹": "INR"}
)

// ParsePrice parses a price that the user typed, as ParsePriceText does. An empty string is free.
func ParsePrice(s string) (Price, error) {
	p, err := ParsePriceText(cmp.Or(s, "0"))
	if err != nil {
		return Price{}, fmt.Errorf("price %q: %w", printable.Value(s), err)
	}
	return ReadPrice(p)
}

// ParsePriceText converts a price that the user typed to the form that records use. It accepts
// spellings such as "0.05 EUR/hour", "EUR 0,05 per hour" and "€5/mo". It returns nil for "free" and
// for 0. The error shows the correct form, and does not repeat the text.
//
// Use ReadPrice for the records of other accounts.
func ParsePriceText(text string) (*socialweb.MarketBid_Price, error) {
	p, err := parsePriceText(text)
	if err != nil {
		return nil, fmt.Errorf(`%w: write it like "0.05 EUR/hour", or 0`, err)
	}
	return p, nil
}

func parsePriceText(text string) (*socialweb.MarketBid_Price, error) {
	cost, err := units.Clean(text)
	if err != nil || strings.EqualFold(cost, "free") {
		return nil, err
	}
	var period string
	if match := periodSuffix.FindStringSubmatch(cost); match != nil {
		cost, period = match[1], match[2]+match[3]
	}
	parts := costParts.FindStringSubmatch(cost)
	if parts == nil {
		return nil, errors.New("must consist of an amount, a currency and a period")
	}
	p := &socialweb.MarketBid_Price{Per: periodNames[strings.ToLower(period)]}
	if p.Amount, err = parseAmount(parts[2]); err != nil {
		return nil, err
	}
	p.Currency, err = parseCurrency(parts[1], parts[3])
	switch complete := err == nil && p.Per != ""; {
	case complete:
		return p, nil
	case strings.Trim(p.Amount, "0.") == "":
		return nil, nil // Zero is free in every currency and period.
	case err != nil:
		return nil, err
	}
	return nil, errors.New("the period must be hour, day or month")
}

// parseAmount returns an amount with a decimal point.
func parseAmount(text string) (string, error) {
	amount := strings.Replace(text, ",", ".", 1)
	if strings.HasPrefix(amount, ".") {
		amount = "0" + amount
	}
	switch {
	case strings.HasPrefix(amount, "-"):
		return "", errors.New("must not be negative")
	case thousands.MatchString(text):
		return "", errors.New("the comma is ambiguous, so write a decimal point and no thousands separator")
	case !amounts.MatchString(amount):
		return "", errors.New("the amount can have at most 12 digits before the point and 9 after it, and no thousands separator")
	}
	return amount, nil
}

// parseCurrency returns the code of the currency that is written before or after the amount.
func parseCurrency(before, after string) (string, error) {
	name := cmp.Or(after, before)
	code := cmp.Or(currencyNames[strings.ToLower(name)], strings.ToUpper(name))
	switch {
	case name == "":
		return "", errors.New("the currency is missing")
	case name == "$" || name == "¥":
		return "", fmt.Errorf("%s is the sign of several currencies, so name one by its code, such as USD or JPY", name)
	case !currencies.MatchString(code):
		return "", fmt.Errorf("%q is not a three-letter currency code", name)
	case before == "" || after == "", currencyNames[before] == code, before == "$" && strings.HasSuffix(code, "D"):
		return code, nil
	}
	return "", errors.New("must name only one currency")
}
