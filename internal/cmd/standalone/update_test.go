package standalone

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUpdatesTakeTurns(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "update.lock")
	first, err := awaitTurn(t.Context(), path, io.Discard)
	require.NoError(t, err)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	var messages strings.Builder
	_, err = awaitTurn(canceled, path, &messages)
	require.ErrorIs(t, err, context.Canceled)
	require.Contains(t, messages.String(), "another update")

	require.NoError(t, first.Close())
	second, err := awaitTurn(t.Context(), path, io.Discard)
	require.NoError(t, err)
	require.NoError(t, second.Close())
}
