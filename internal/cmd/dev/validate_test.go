package dev_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/cmd/dev"
)

func TestNoDirectoryIsNamedAfterATilde(t *testing.T) {
	t.Chdir(t.TempDir())
	o := dev.NewOptions()
	o.DataDir = "~/infra"
	require.ErrorContains(t, o.Validate(), "the shell has not expanded the tilde")
	require.NoDirExists(t, "~")
}
