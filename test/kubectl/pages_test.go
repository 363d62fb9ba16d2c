package kubectl

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
)

// pageTimeout ends a transcript whose loop waits in vain.
const pageTimeout = 5 * time.Minute

func readPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// startWithGuests starts the server as `make run` does in a checkout, and returns a kubectl with the plugin.
func startWithGuests(t *testing.T, checkout string) *testkubectl.Kubectl {
	t.Helper()
	testneed.UserNamespaces(t)
	server := testdev.Start(t, testdev.Options{DataDir: filepath.Join(checkout, ".infra"), Controller: true, Guests: testguest.Program(t)})
	return withPlugin(t, server.Kubectl(t))
}

// followPage runs a page's transcripts in one shell, against a new server. They must print what the
// page shows, where an ellipsis stands for any text.
func followPage(t *testing.T, path, checkout string) {
	t.Helper()
	var transcript, script strings.Builder
	for _, match := range regexp.MustCompile("(?s)```console\n(.*?)```").FindAllStringSubmatch(readPage(t, path), -1) {
		transcript.WriteString(match[1])
	}
	for _, match := range typedCommand.FindAllStringSubmatch(transcript.String(), -1) {
		fmt.Fprintln(&script, match[1])
	}
	require.NotEmpty(t, script.String())

	k := startWithGuests(t, checkout)
	ctx, cancel := context.WithTimeout(t.Context(), pageTimeout)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script.String())
	shell.Dir = checkout
	shell.Env = k.Command(ctx).Env
	shell.WaitDelay = time.Minute
	out, err := shell.CombinedOutput()
	require.NoError(t, err, "%s", out)
	shown := regexp.QuoteMeta(typedCommand.ReplaceAllString(transcript.String(), ""))
	require.Regexp(t, "^"+strings.ReplaceAll(shown, "…", ".*")+"$", string(out))
}
