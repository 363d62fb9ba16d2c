package units

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
)

const (
	sizeForm      = "a size such as 512Mi, 2Gi or 20GB"
	bandwidthForm = "a rate such as 10MB/s (bytes) or 80Mbit/s (bits)"
	coresForm     = "a number of cores such as 2, 0.5 or 500m"

	// prefixes lists the unit prefixes in ascending order.
	prefixes = "kMGTPE"
	// minSize is the smallest plausible memory or disk, in bytes.
	minSize = 1e6
)

var (
	byteUnit = regexp.MustCompile(`^(?:([kmgtpe])(i?))?(?:b|bytes?)?$`)
	// longPrefixes abbreviates the prefixes that are written as words.
	longPrefixes = strings.NewReplacer("kilo", "k", "mega", "m", "giga", "g", "tera", "t", "kibi", "ki", "mebi", "mi", "gibi", "gi", "tebi", "ti")
	perSecond    = regexp.MustCompile(`(?i)( ?/ ?| per )(s|sec|second)$`)
	bitUnit      = regexp.MustCompile(`^(?:(.*)[bB][iI][tT][sS]?|([kKMGT]i?)?bps)$`)
	coreUnit     = regexp.MustCompile(`^(?:(m|milli)|(k))?(?i:cores?|v?cpus?)?$`)
)

// ParseSize parses the size of a memory or a disk, such as 2Gi, 2GiB, 2G, "2 GB" or 512mb. As in
// Kubernetes, a unit is binary only if it contains an "i". The size must be 0 or at least 1 MB,
// because a smaller value almost certainly lacks its unit.
func ParseSize(text string) (resource.Quantity, error) {
	size, err := ParseBytes(text)
	if err == nil && !size.IsZero() && size.Value() < minSize {
		return resource.Quantity{}, withForm(fmt.Errorf("means only %d bytes", size.Value()), sizeForm)
	}
	return size, err
}

// ParseBytes is like ParseSize, but also accepts a size below 1 MB.
func ParseBytes(text string) (resource.Quantity, error) {
	number, unit, err := split(text)
	if err != nil {
		return resource.Quantity{}, withForm(err, sizeForm)
	}
	size, err := toBytes(number, unit)
	return size, withForm(err, sizeForm)
}

// toBytes applies a unit to a number, and rounds the result up to whole bytes.
func toBytes(number *big.Rat, unit string) (resource.Quantity, error) {
	if unit == "m" {
		// Accept only a large number, because Kubernetes prints 1.1Gi as 1181116006400m.
		if number, unit = number.Quo(number, big.NewRat(1000, 1)), ""; number.Sign() != 0 && number.Cmp(big.NewRat(minSize, 1)) < 0 {
			return resource.Quantity{}, errors.New("the unit m means thousandths of a byte in Kubernetes")
		}
	}
	match := byteUnit.FindStringSubmatch(longPrefixes.Replace(strings.ToLower(unit)))
	if match == nil {
		return resource.Quantity{}, unknownUnit(unit)
	}
	factor, base, format := int64(1), int64(1000), resource.DecimalSI
	if match[2] != "" {
		base, format = 1024, resource.BinarySI
	}
	if match[1] != "" {
		for range strings.Index(strings.ToLower(prefixes), match[1]) + 1 {
			factor *= base
		}
	}
	bytes, err := scale(number, factor)
	return canonical(resource.NewQuantity(bytes, format)), err
}

// ParseBandwidth parses a rate such as 10M, 10MB/s or 80Mbit/s, and returns bytes per second. It
// rejects a unit such as Mb, which people use for both bits and bytes.
func ParseBandwidth(text string) (resource.Quantity, error) {
	number, unit, err := split(text)
	if err != nil {
		return resource.Quantity{}, withForm(err, bandwidthForm)
	}
	unit = perSecond.ReplaceAllString(unit, "")
	switch bits := bitUnit.FindStringSubmatch(unit); {
	case bits != nil:
		number, unit = number.Quo(number, big.NewRat(8, 1)), strings.ToUpper(bits[1]+bits[2])
	case strings.HasSuffix(unit, "b"), strings.HasSuffix(unit, "bps"):
		return resource.Quantity{}, withForm(fmt.Errorf("the unit %s can mean bits or bytes", unit), bandwidthForm)
	case strings.HasSuffix(unit, "Bps"):
		unit = strings.TrimSuffix(unit, "ps")
	}
	rate, err := toBytes(number, unit)
	return rate, withForm(err, bandwidthForm)
}

// ParseCores parses a number of cores, such as 2, 0.5, 500m or "2 cores".
func ParseCores(text string) (resource.Quantity, error) {
	number, unit, err := split(text)
	if err != nil {
		return resource.Quantity{}, withForm(err, coresForm)
	}
	factor := int64(1000)
	switch match := coreUnit.FindStringSubmatch(unit); {
	case match == nil:
		return resource.Quantity{}, withForm(unknownUnit(unit), coresForm)
	case match[1] != "":
		factor = 1
	case match[2] != "":
		factor = 1e6 // Kubernetes prints 1000 cores as 1k.
	}
	millicores, err := scale(number, factor)
	return canonical(resource.NewMilliQuantity(millicores, resource.DecimalSI)), withForm(err, coresForm)
}

// canonical caches the text of a quantity, so that printing the quantity later does not modify it.
func canonical(q *resource.Quantity) resource.Quantity {
	_ = q.String()
	return *q
}

// FormatSize formats a number of bytes for display, such as 2Gi, 1.5Gi or 20G. If no unit gives a
// short and exact number, FormatSize rounds to one decimal place of a binary unit.
func FormatSize(bytes int64) string {
	binary, exact := inUnits(bytes, 1024, "i")
	if decimal, exactDecimal := inUnits(bytes, 1000, ""); !exact && exactDecimal {
		return decimal
	}
	return binary
}

// Bytes returns a size in the unit that gives the shorter text, such as 2G instead of 1953125Ki.
func Bytes(bytes int64) *resource.Quantity {
	format := resource.BinarySI
	if bytes%1e6 == 0 && bytes%(1<<20) != 0 {
		format = resource.DecimalSI
	}
	return resource.NewQuantity(bytes, format)
}

// inUnits formats bytes with at most one decimal place, and reports whether the text is exact.
func inUnits(bytes int64, base float64, suffix string) (text string, exact bool) {
	value, unit := float64(bytes), "B"
	for _, prefix := range prefixes {
		if math.Abs(value) < base {
			break
		}
		value, unit = value/base, strings.Replace(string(prefix)+suffix, "ki", "Ki", 1)
	}
	rounded := math.Round(value*10) / 10
	return strconv.FormatFloat(rounded, 'f', -1, 64) + unit, rounded == value
}
