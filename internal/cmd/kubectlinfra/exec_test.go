package kubectlinfra

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSSHRefusesArgumentsThatTheShellWouldSplit(t *testing.T) {
	for refused, commands := range map[bool][][]string{
		true: {{"rm", "-f", "notes copy"}, {"sh", "-c", "cd;pwd"}, {"touch", "a\nb"}, {"printf", ""}, {"echo", "it's"}},
		false: {
			nil, {"cd /etc && pwd"}, {"uname", "-a"}, {"sh", "-c", "'cd /etc && pwd'"}, {"touch", `a\ b`},
			{"ls", "*.go", "2>&1", "|", "wc", "&&", "echo", "$HOME"},
		},
	} {
		for _, command := range commands {
			r := runOffline(t, append([]string{"ssh", emptyKubeconfig(t), "--server=http://127.0.0.1:1", "dev", "--"}, command...)...)
			assert.Equal(t, refused, strings.Contains(r.err, "error: nothing was run"), "%q: %s", command, r.err)
			assert.Equal(t, refused, strings.Contains(r.err, "kubectl infra exec"), "%q: %s", command, r.err)
		}
	}
}
