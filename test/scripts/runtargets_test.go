// Package scripts tests the scripts in hack.
package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRunResumesOnlyOnTheSameCommit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script, err := filepath.Abs("../../hack/run-targets.sh")
	require.NoError(t, err)
	require.FileExists(t, script) // This also makes the script an input of the cached result.
	shell := func(commands string) string {
		cmd := exec.CommandContext(t.Context(), "bash", "-ec", commands, script)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	const commit = "git add .; git -c user.name=test -c user.email=test@example.com commit -qm change; "
	// run prints the exit code, and the targets that have run.
	const run = "code=0; hack/run-targets.sh --resume -optional flaky +good >.cache/out 2>&1 || code=$?; echo -n $code $(cat .cache/ran); : >.cache/ran"
	shell(`git init -q; mkdir hack .cache; cp "$0" hack; echo .cache >.gitignore
		printf '%s\n' '--- FAIL: TestA' '    the reason' 'a log line' '    its detail' >.cache/failure
		echo 'good flaky: ; echo $@ >>.cache/ran; test $@ = good -o -e .cache/fixed || ! cat .cache/failure' >Makefile; ` + commit)

	require.Equal(t, "1 flaky good", shell(run))
	require.Contains(t, shell("cat .cache/out"), "--- FAIL: TestA\n    the reason\noptional ")
	require.Equal(t, "0 flaky", shell("touch .cache/fixed; "+run))
	require.Equal(t, "0", shell(run))
	require.Regexp(t, `optional +left out`, shell("cat .cache/out"))
	require.Regexp(t, `flaky +FAILED.*\nflaky +ok.*\ngood +ok`, shell("cat .cache/out"))
	require.Equal(t, "0 flaky good", shell("touch uncommitted; "+run))
	require.Equal(t, "0 flaky good", shell(commit+"export ARGS=-short; "+run))
	require.Equal(t, "0 flaky good", shell(run), "a narrowed run has been recorded")
}
