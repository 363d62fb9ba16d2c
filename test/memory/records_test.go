//go:build e2e

package memory

import (
	"fmt"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/lexicons"
)

type object = map[string]any

// costlyRecord is a deployment with one costly field.
type costlyRecord struct {
	shape, field string
	content      any
	// valid is false if the record exceeds a limit.
	valid bool
}

func (r costlyRecord) value(version int) object {
	return object{"$type": lexicons.Infra, "description": fmt.Sprint("version ", version), r.field: r.content}
}

func costlyRecords() []costlyRecord {
	contracts := func(n int, field string, content any) (all []any) {
		for i := range n {
			all = append(all, object{"name": fmt.Sprint("c", i), "state": "staged", "policy": "prefer", field: content})
		}
		return all
	}
	repeat := func(item any, n int) []any { return slices.Repeat([]any{item}, n) }
	return []costlyRecord{
		{"long user data", "contracts", contracts(6, "userData", "#!/bin/sh\n"+strings.Repeat("#", 65_000)), true},
		{"many short arguments", "contracts", contracts(128, "policyArgs", repeat("a", 64)), true},
		{"most objects and values", "notes", []any{repeat(object{"a": 0}, 9_900), repeat("x", 90_000), strings.Repeat("x", 500_000)}, true},
		{"escaped characters", "notes", strings.Repeat("\x01", 160_000), true},
		{"invalid contracts", "contracts", repeat(object{"a": 0}, 9_900), false},
		{"invalid ports", "contracts", contracts(1, "ports", repeat(0, 119_000)), false},
		{"too many objects", "notes", repeat(object{}, 100_000), false},
	}
}
