package kubectlinfra

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSCPKeepsLocalPathsLocal(t *testing.T) {
	for _, c := range []struct{ path, volume, want string }{
		{`C:\a.txt`, "C:", `C:\a.txt`},
		{"c:/a.txt", "c:", "c:/a.txt"},
		{`C:\a.txt`, "", `./C:\a.txt`}, // a file name on Linux
		{"/tmp/a:b", "", "/tmp/a:b"},
		{"a.txt", "", "a.txt"},
	} {
		require.Equal(t, c.want, localOperand(c.path, c.volume))
	}
}
