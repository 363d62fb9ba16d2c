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
		require.Regexp(t, `^\s+-h, --help\s+help for \w+\s+$`, other, "add each new flag of %s to serveSections", name)
	}
}

func TestTheHelpOfFlagsIsWrapped(t *testing.T) {
	t.Setenv("COLUMNS", "100")
	for _, name := range []string{"serve", "dev", "standalone setup"} {
		cmd, _, err := newRoot(t.Context()).Find(strings.Fields(name))
		require.NoError(t, err)
		for line := range strings.Lines(cmd.UsageString()) {
			require.Less(t, len(line), 200, line) // A long word can exceed the width.
		}
	}
}
