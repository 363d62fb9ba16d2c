package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryFlagHasASection(t *testing.T) {
	help, other, _ := strings.Cut(newRoot(t.Context()).UsageString(), "\nOther flags:\n")
	require.Regexp(t, `\nQEMU provider flags:\n\n +--qemu-guests-`, help)
	require.Empty(t, other, "add each new flag to sections")
}
