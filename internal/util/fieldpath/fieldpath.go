// Package fieldpath orders the paths of fields.
package fieldpath

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// Compare orders paths such as contracts[2].name. It compares names as strings and indexes as
// numbers.
func Compare(a, b string) int {
	split := func(r rune) bool { return r == '.' || r == '[' || r == ']' }
	as, bs := strings.FieldsFunc(a, split), strings.FieldsFunc(b, split)
	return slices.CompareFunc(as, bs, func(x, y string) int {
		i, err1 := strconv.Atoi(x)
		j, err2 := strconv.Atoi(y)
		if err1 == nil && err2 == nil {
			return cmp.Compare(i, j)
		}
		return cmp.Compare(x, y)
	})
}
