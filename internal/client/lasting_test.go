package client

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The source of a clone declares /srv. Only a list with commas and paths that omit /srv must cause a warning.
func TestDataWarnings(t *testing.T) {
	o := &LastingOptions{From: &BackupRef{Source: movingPair().DeclaredGuest}}
	require.Empty(t, o.DataWarnings())
	o.DataPaths = []string{"/srv/", "/opt/a,b"}
	require.Empty(t, o.DataWarnings())
	o.DataPaths = []string{"/sr", "/opt/a,/opt/b"}
	warnings := o.DataWarnings()
	require.Len(t, warnings, 2)
	require.Contains(t, warnings[0], "repeat --data")
	require.Contains(t, warnings[1], `declares "/srv"`)
}
