//go:build unix

package storage

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPackMustFitOnDisk(t *testing.T) {
	require.ErrorContains(t, checkSpace(t.TempDir(), math.MaxInt), "the disk of the backup directory is full")
}
