package testotlp

import (
	"slices"
	"strings"
)

// Tree returns the path of each span in the form "root > child > …", sorted and without duplicates.
// It includes only spans whose names start with one of the prefixes.
func Tree(spans []*Span, prefixes ...string) []string {
	byID := map[string]*Span{}
	for _, s := range spans {
		byID[string(s.SpanId)] = s
	}
	named := func(s *Span) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s.Name, p) })
	}
	var out []string
	for _, s := range spans {
		if !named(s) {
			continue
		}
		path := []string{s.Name}
		for p := byID[string(s.ParentSpanId)]; p != nil; p = byID[string(p.ParentSpanId)] {
			if named(p) {
				path = append(path, p.Name)
			}
		}
		slices.Reverse(path)
		out = append(out, strings.Join(path, " > "))
	}
	slices.Sort(out)
	return slices.Compact(out)
}
