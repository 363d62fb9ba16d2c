package testneed

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The test runs itself through the script that `make test` uses.
func TestAMissingProgramIsReportedOrFails(t *testing.T) {
	if programs := os.Getenv("TEST_PROGRAMS"); programs != "" {
		Programs(t, strings.Fields(programs)...)
		return
	}
	const script = "../../../hack/report-left-out.sh"
	require.FileExists(t, script) // This also makes the script an input of the cached result.
	run := func(env ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), script, os.Args[0], "-test.count=2", "-test.run="+t.Name())
		cmd.Env = append(os.Environ(), env...)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}

	out, err := run("TEST_PROGRAMS=sh", "STRICT=")
	require.NoError(t, err, out)
	require.NotContains(t, out, "Left out")

	out, err = run("TEST_PROGRAMS=sh absent-tool", "STRICT=")
	require.NoError(t, err, out)
	_, report, _ := strings.Cut(out, "Left out: ")
	require.Equal(t, "the tests that require absent-tool. Install absent-tool with your package manager.\n", report)

	out, err = run("TEST_PROGRAMS=sh absent-tool", "STRICT=1")
	require.Error(t, err, out)
	require.Contains(t, out, "This test requires absent-tool.")
}

func TestGoTestSkipsUnlessItIsStrict(t *testing.T) {
	for strict, want := range map[string]string{"": "--- SKIP", "0": "--- SKIP", "1": "--- FAIL", "true": "--- FAIL"} {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=TestAMissingProgramIsReportedOrFails")
		cmd.Env = append(os.Environ(), "TEST_PROGRAMS=absent-tool", "TEST_LEFT_OUT=", "STRICT="+strict)
		out, err := cmd.CombinedOutput()
		require.Equal(t, want == "--- FAIL", err != nil, "%s", out)
		require.Contains(t, string(out), want)
		require.Contains(t, string(out), "Install absent-tool with your package manager.")
	}
}
