// Package find searches slices.
package find

import "slices"

// First returns the first matching item, or the zero value.
func First[T any](items []T, matches func(T) bool) (item T) {
	if i := slices.IndexFunc(items, matches); i >= 0 {
		return items[i]
	}
	return item
}
