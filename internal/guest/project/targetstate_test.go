package project

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTargetState(t *testing.T) {
	for _, row := range []struct {
		name  string
		facts TargetFacts
		want  TargetState
	}{
		{"a mount before its first transfer", TargetFacts{Listed: true}, TargetLacking},
		{"a mount that was skipped before", TargetFacts{Listed: true, Exists: true}, TargetLacking},
		{"a mount in the middle of a switch", TargetFacts{Listed: true, Unfinished: true, Exists: true, HasFiles: true}, TargetPartial},
		{"a mount as it was sent", TargetFacts{Listed: true, Sent: true, Exists: true, HasFiles: true, Unchanged: true}, TargetCopy},
		{"a mount that was sent without files", TargetFacts{Listed: true, Sent: true, Exists: true, Unchanged: true}, TargetCopy},
		{"a mount that has outgrown the Secret", TargetFacts{Listed: true, Exists: true, HasFiles: true, Unchanged: true}, TargetCopy},
		{"a mount to which a service has written", TargetFacts{Listed: true, Sent: true, Exists: true, HasFiles: true}, TargetData},
		{"a mount that a service has emptied", TargetFacts{Listed: true, Sent: true, Exists: true}, TargetData},
		{"a mount that was kept as data, and then emptied", TargetFacts{Listed: true, Served: true, Exists: true}, TargetData},
		{"a mount that the user has removed", TargetFacts{Listed: true, Sent: true, Served: true}, TargetLacking},
		{"a removed mount that is small again", TargetFacts{Sent: true}, TargetEmpty},

		{"a volume before its import", TargetFacts{Import: true, Listed: true}, TargetLacking},
		{"an empty volume before its import", TargetFacts{Import: true, Listed: true, Exists: true}, TargetLacking},
		{"a volume in the middle of a switch", TargetFacts{Import: true, Unfinished: true, Sent: true}, TargetPartial},
		{"an imported volume", TargetFacts{Import: true, Listed: true, Sent: true, Exists: true, HasFiles: true}, TargetData},
		{"a volume that a service has filled", TargetFacts{Import: true, Listed: true, Exists: true, HasFiles: true}, TargetData},
		{"an imported volume that a service has emptied", TargetFacts{Import: true, Listed: true, Sent: true, Exists: true}, TargetEmpty},
		{"a volume that has refused its import, and was then emptied", TargetFacts{Import: true, Listed: true, Served: true, Exists: true}, TargetEmpty},
		{"an interrupted import that a released plugin does not list", TargetFacts{Import: true, Begun: true}, TargetLacking},
		{"an interrupted import into a volume that services use", TargetFacts{Import: true, Begun: true, Exists: true}, TargetEmpty},
	} {
		require.Equal(t, row.want, row.facts.State(), row.name)
	}
}
