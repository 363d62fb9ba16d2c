package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryServeFlagHasASection(t *testing.T) {
	for _, name := range []string{"serve", "preflight"} {
		out, err := command(t.Context(), name, "--help").Output()
		require.NoError(t, err)
		sections, other, _ := strings.Cut(string(out), "\nOther flags:\n")
		require.Regexp(t, `\nStorage flags:\n\n +--database `, sections)
		require.Regexp(t, `^\s+-h, --help .*\n$`, other, "add each new flag of %s to serveSections", name)
	}
}
