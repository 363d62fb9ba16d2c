package metrics

import (
	"cmp"
	"slices"
	"strings"
)

// MaxRepositories is the maximum number of repositories that have their own series. Repositories
// are chosen in order of workspace and name. The remaining repositories share one series, labeled
// Others, which reports the worst value among them.
const MaxRepositories = 1000

// Others is the value of the "workspace" and "name" labels on one shared series. That series covers
// all repositories beyond MaxRepositories. The value is not a valid workspace name.
const Others = "*"

// bounded sorts repositories and merges duplicates. It also merges all repositories
// beyond MaxRepositories into one entry. The result n is the number of distinct repositories.
func bounded(all []Repository) (out []Repository, n int) {
	slices.SortStableFunc(all, func(a, b Repository) int {
		return cmp.Or(strings.Compare(a.Workspace, b.Workspace), strings.Compare(a.Name, b.Name))
	})
	var last Repository
	for _, r := range all {
		duplicate := n > 0 && last.Workspace == r.Workspace && last.Name == r.Name
		if last = r; !duplicate {
			n++
		}
		if n > MaxRepositories {
			r.Workspace, r.Name = Others, Others
		}
		if i := min(n, MaxRepositories+1) - 1; i < len(out) {
			out[i] = worse(out[i], r)
		} else {
			out = append(out, r)
		}
	}
	return out, n
}

// worse merges two Repository values, and keeps the worse value of each field.
func worse(a, b Repository) Repository {
	a.Reachable = a.Reachable && b.Reachable
	a.Streaming = a.Streaming && b.Streaming
	a.Lag = max(a.Lag, b.Lag)
	a.LagRevs = max(a.LagRevs, b.LagRevs)
	if b.WritePointsKnown && (!a.WritePointsKnown || b.WritePoints < a.WritePoints) {
		a.WritePoints, a.WritePointsKnown = b.WritePoints, true
	}
	return a
}
