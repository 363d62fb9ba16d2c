// Package quantity protects against Kubernetes quantities that take unbounded time to parse or
// compare. The type resource.Quantity expands a number with an exponent to all of its digits. A
// value such as 1e999999999 must therefore be detected before it is parsed.
package quantity

import (
	"errors"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
)

const (
	maxDigits         = 64
	maxExponentDigits = 2
)

// ErrExcessive is the error for a quantity that is too expensive to parse.
var ErrExcessive = errors.New("a quantity can have at most 64 digits and a two-digit exponent: use a value such as 2, 500m or 4Gi")

// Parse is resource.ParseQuantity for untrusted input.
func Parse(s string) (resource.Quantity, error) {
	if Excessive(s) {
		return resource.Quantity{}, ErrExcessive
	}
	return resource.ParseQuantity(s)
}

// Excessive reports whether text contains a number with too many digits or too large an
// exponent. It does not allocate, so it can also screen a whole document.
func Excessive[T string | []byte](text T) bool {
	digits, limit := 0, maxDigits
	for i := range len(text) {
		switch c := text[i]; {
		case c >= '0' && c <= '9':
			digits++
			if digits > maxDigits {
				return true
			}
		case c == '.':
		case c == 'e' || c == 'E':
			digits, limit = 0, maxExponentDigits
		case (c == '+' || c == '-') && digits == 0:
		case digits > limit && !continuesWord(c):
			return true
		default:
			digits, limit = 0, maxDigits
		}
	}
	return digits > limit
}

// continuesWord reports whether text that looks like an exponent is really part of a word, such as
// a hash or a UID. The argument is the character after the apparent exponent. In a real quantity,
// nothing follows the exponent.
func continuesWord(c byte) bool { return c == '-' || c >= 'a' && c <= 'z' }

// nearest returns a harmless quantity that is close to an excessive one.
func nearest(s string) string {
	const largest = 1e18
	number := strings.TrimRight(strings.TrimSpace(s), "inumkKMGTPE")
	f, _ := strconv.ParseFloat(number, 64) // infinite or zero when out of range
	return strconv.FormatFloat(max(-largest, min(f, largest)), 'f', 9, 64) + strings.TrimSpace(s)[len(number):]
}
