// Package units parses sizes, core counts, bandwidths and durations in the spellings that people
// type into flags and configuration files. It rejects an ambiguous value instead of guessing.
//
// An error gives the reason and the correct form. It does not repeat the value, because the caller
// reports the value together with the name of the flag or key.
//
// Manifests do not accept these spellings, because a value such as "2GB" or "2 days" would break typed clients and
// other Kubernetes tools.
package units

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"unicode"
)

// maxLength is the maximum length of a value in bytes.
const maxLength = 100

// Reasons that apply to every kind of value.
var (
	errNegative = errors.New("must not be negative")
	errTooLarge = errors.New("is too large")
	errComma    = errors.New("a comma is ambiguous, so write a decimal point and no thousands separator")
	errNoNumber = errors.New("must start with a number")
)

var (
	// leadingNumber limits the exponent to two digits, because a larger exponent is slow to expand.
	leadingNumber = regexp.MustCompile(`^\+?((?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d\d?)?) ?`)
	decimalComma  = regexp.MustCompile(`\d,\d`)
)

// Clean trims a value and reduces each run of spaces to one space. It rejects a value that is
// empty, too long or negative, or that contains an invisible character.
func Clean(text string) (string, error) {
	if len(text) > maxLength {
		return "", errors.New("is too long")
	}
	text = strings.Trim(text, " \t\r\n")
	for _, r := range text {
		if r != '\t' && !unicode.IsPrint(r) {
			return "", fmt.Errorf("contains a non-breaking space or another invisible character (%U)", r)
		}
	}
	switch {
	case text == "":
		return "", errors.New("is empty")
	case strings.HasPrefix(text, "-"), strings.HasPrefix(text, "−"):
		return "", errNegative
	}
	return strings.Join(strings.Fields(text), " "), nil
}

// cutNumber splits a cleaned value into its leading number and the remaining text.
func cutNumber(text string) (*big.Rat, string, error) {
	if decimalComma.MatchString(text) {
		return nil, "", errComma
	}
	match := leadingNumber.FindStringSubmatch(text)
	if match == nil {
		return nil, "", errNoNumber
	}
	number, ok := new(big.Rat).SetString(match[1])
	if !ok {
		return nil, "", errNoNumber
	}
	return number, text[len(match[0]):], nil
}

// split returns the number and the unit of a value.
func split(text string) (*big.Rat, string, error) {
	text, err := Clean(text)
	if err != nil {
		return nil, "", err
	}
	return cutNumber(text)
}

// scale returns the product of a number and a factor, rounded up.
func scale(number *big.Rat, factor int64) (int64, error) {
	product := new(big.Int).Mul(number.Num(), big.NewInt(factor))
	product, remainder := product.QuoRem(product, number.Denom(), new(big.Int))
	if remainder.Sign() > 0 {
		product.Add(product, big.NewInt(1))
	}
	if !product.IsInt64() {
		return 0, errTooLarge
	}
	return product.Int64(), nil
}

func unknownUnit(unit string) error { return fmt.Errorf("%q is not a known unit", unit) }

// withForm appends the correct form to an error. It returns nil if the error is nil.
func withForm(err error, form string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: use %s", err, form)
}
