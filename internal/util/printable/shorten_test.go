package printable

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPrefixNeverSplitsACharacter(t *testing.T) {
	for limit, want := range map[int]string{-1: "", 0: "", 1: "a", 2: "a", 3: "aä", 10: "aä"} {
		require.Equal(t, want, Prefix("aä", limit), limit)
	}
}

func TestTheLimitOfAnExcerptIncludesItsEscapes(t *testing.T) {
	require.Equal(t, `a\u000ab…`, Excerpt("a\nbc", 8))
	long := strings.Repeat("x", 2000)
	require.Equal(t, long[:80]+"…", Value(long))
	require.Equal(t, `\u001b`+long[:994]+"…", Message("\x1b"+long))
}
