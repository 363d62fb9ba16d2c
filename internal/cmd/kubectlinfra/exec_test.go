package kubectlinfra

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWarnIfSplit(t *testing.T) {
	for warns, commands := range map[bool][][]string{
		true: {{"sh", "-c", "cd /etc && pwd"}, {"sh", "-c", "cd;pwd"}, {"touch", "a\nb"}, {"printf", ""}, {"echo", "it's"}},
		false: {
			nil, {"cd /etc && pwd"}, {"uname", "-a"}, {"sh", "-c", "'cd /etc && pwd'"}, {"touch", `a\ b`},
			{"ls", "*.go", "2>&1", "|", "wc", "&&", "echo", "$HOME"},
		},
	} {
		for _, command := range commands {
			var out strings.Builder
			warnIfSplit(&out, command, "exec")
			assert.Equal(t, warns, out.Len() > 0, "%q: %s", command, &out)
		}
	}
}
