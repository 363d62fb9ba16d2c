package kubectl

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// readmeBlocks returns the README's code blocks of one language.
func readmeBlocks(t *testing.T, language string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile("../../README.md")
	require.NoError(t, err)
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllSubmatch(text, -1) {
		blocks = append(blocks, string(match[1]))
	}
	require.NotEmpty(t, blocks)
	return blocks
}

// typedCommand matches a command in a transcript, with its here-document or its indented lines.
var typedCommand = regexp.MustCompile(`(?m)^\$ (.*<<'EOF'\n(?s:.*?)\nEOF|.*(?:\n {4}.*)*)\n`)

func TestReadmeTranscripts(t *testing.T) {
	t.Parallel()
	followReadme(t, nil)
}

// This test ignores TEST_PDS, so that the gate has one pass from kubectl to a shell on the reference PDS.
func TestWalkthroughOnTheReferencePDS(t *testing.T) {
	t.Parallel()
	followReadme(t, testpds.StartReference(t, testpds.Options{}))
}

// followReadme runs the README's transcripts in one shell. They must print what the README shows,
// where an ellipsis stands for any text. If pds is nil, the server embeds its own.
func followReadme(t *testing.T, pds *testpds.Server) {
	t.Helper()
	testneed.Programs(t, "curl", "jq")
	testneed.UserNamespaces(t)
	checkout := t.TempDir()
	server := testdev.Start(t, testdev.Options{DataDir: filepath.Join(checkout, ".infra"), PDS: pds, Controller: true, Guests: testguest.Program(t)})

	transcript := strings.Join(readmeBlocks(t, "console"), "")
	var script strings.Builder
	for _, match := range typedCommand.FindAllStringSubmatch(transcript, -1) {
		fmt.Fprintln(&script, match[1])
		if strings.HasPrefix(match[1], "kubectl apply") { // A reader types more slowly than the controller works.
			fmt.Fprintln(&script, "kubectl wait infras --all --for=condition=Ready --timeout=2m >/dev/null")
		}
	}
	shell := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script.String())
	shell.Dir, shell.Env = checkout, withPlugin(t, server.Kubectl(t)).Command(t.Context()).Env
	out, err := shell.CombinedOutput()
	require.NoError(t, err, "%s", out)
	shown := regexp.QuoteMeta(typedCommand.ReplaceAllString(transcript, ""))
	require.Regexp(t, "^"+strings.ReplaceAll(shown, "…", ".*")+"$", string(out))
}

func TestReadmeQuotesTheManifests(t *testing.T) {
	t.Parallel()
	files := []string{"deploy/base/apiservice.yaml", "kcp/examples/apibinding.yaml"}
	quotes := strings.Split(readmeBlocks(t, "yaml")[0], "---\n")
	require.Len(t, quotes, len(files))
	for i, file := range files {
		text, err := os.ReadFile("../../artifacts/" + file)
		require.NoError(t, err)
		var quote, manifest any
		require.NoError(t, yaml.Unmarshal([]byte(quotes[i]), &quote))
		require.NoError(t, yaml.Unmarshal(text, &manifest))
		requireExcerpt(t, manifest, quote, file)
	}
}

// requireExcerpt checks that each field of an excerpt has the same value in the whole object.
func requireExcerpt(t *testing.T, whole, excerpt any, path string) {
	t.Helper()
	fields, isObject := excerpt.(map[string]any)
	if !isObject {
		require.Equal(t, whole, excerpt, path)
		return
	}
	require.IsType(t, fields, whole, path)
	for name, value := range fields {
		requireExcerpt(t, whole.(map[string]any)[name], value, path+"."+name)
	}
}
