package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// runMake returns the output of make in the repository's root.
func runMake(t *testing.T, args ...string) string {
	t.Helper()
	for _, file := range []string{"Makefile", "hack/suites.mk", "hack/tools.mk"} {
		require.FileExists(t, "../../"+file) // This also makes the file an input of the cached result.
	}
	cmd := exec.CommandContext(t.Context(), "make", append([]string{"--no-print-directory", "--directory=../.."}, args...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

func variable(t *testing.T, name string) string {
	t.Helper()
	return strings.TrimSpace(runMake(t, "--eval=print: ; @echo '$("+name+")'", "print"))
}

func TestRunBuildsOnlyWhatItStarts(t *testing.T) {
	t.Parallel()
	built := func(args ...string) (programs []string) {
		// MAKE=true disables the recursive calls, which even a dry run would make.
		for word := range strings.FieldsSeq(runMake(t, append(args, "--dry-run", "--always-make", "MAKE=true")...)) {
			if strings.Contains(word, "/cmd/") {
				programs = append(programs, filepath.Base(word))
			}
		}
		return programs
	}
	require.Equal(t, []string{"infra-apiserver", "kubectl-infra", "infra-guest"}, built("run"))
	require.Contains(t, built("run", "ARGS=--guests=qemu"), "infra-vm")
	require.Contains(t, built("run", "ARGS=--guests=container"), "infra-container")
	require.Subset(t, built("build"), []string{"infra-controller", "infra-vm"})
}

// A renamed test would leave the quick tier unnoticed, because go test accepts a name that matches nothing.
func TestSamplesExist(t *testing.T) {
	t.Parallel()
	var source strings.Builder
	for dir := range strings.FieldsSeq(variable(t, "SAMPLE_PKGS")) {
		files, err := filepath.Glob("../../" + dir + "/*_test.go")
		require.NoError(t, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			source.Write(text)
		}
	}
	for name := range strings.SplitSeq(variable(t, "SAMPLE_TESTS"), "|") {
		if !strings.Contains(source.String(), "\nfunc "+name+"(") {
			t.Errorf("SAMPLE_TESTS names %q, which is not in SAMPLE_PKGS: update the Makefile", name)
		}
	}
}

func TestAPackageRequiresOnlyWhatItsTestsStart(t *testing.T) {
	t.Parallel()
	const script = "../../hack/test-requirements.sh"
	require.FileExists(t, script)
	for dir, want := range map[string]string{
		"./internal/lifecycle": "",
		"./test/components":    "",
		"./internal/cmd/dev":   "bin/kubectl\n",
		"./test/ratelimit":     "reference-pds-if-possible\n",
		"./test/api":           "bin/kubectl\nreference-pds-if-possible\n",
	} {
		require.DirExists(t, "../../"+dir)
		out, err := exec.CommandContext(t.Context(), script, dir).CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Equal(t, want, string(out), dir)
	}
}

func TestMissingProgramsAreNamedBeforeAnyBuild(t *testing.T) {
	t.Parallel()
	require.FileExists(t, "../../Makefile")
	require.FileExists(t, "../../hack/check-release-tools.sh")
	path := t.TempDir() // It lacks both kcp and go.
	for _, name := range []string{"bash", "make"} {
		program, err := exec.LookPath(name)
		require.NoError(t, err)
		require.NoError(t, os.Symlink(program, filepath.Join(path, name)))
	}
	for args, want := range map[string]string{
		"run-kcp":                          "https://github.com/kcp-dev/kcp/releases",
		"e2e-kcp":                          "https://github.com/kcp-dev/kcp/releases",
		"run-cluster KUBERNETES_DIR=/none": "/none has no executable kube-apiserver",
		"release":                          "which this machine lacks: go, git, npm, gzip, GNU tar",
		"--dry-run test-all":               " -e2e-kcp ",
	} {
		cmd := exec.CommandContext(t.Context(), "make", strings.Fields(args)...)
		cmd.Dir, cmd.Env = "../..", []string{"PATH=" + path}
		out, _ := cmd.CombinedOutput()
		require.Contains(t, string(out), want)
		require.NotContains(t, string(out), "go build")
	}
}

// The test replaces go with a command that prints the environment of each run of the tests.
func TestOnlyTheQuickTiersMaySkipATest(t *testing.T) {
	t.Parallel()
	strictness := func(args ...string) []string {
		out := runMake(t, append(args, "--silent", "--old-file=bin/kubectl", `GO=sh -c 'if [ "$$0" = test ]; then echo "<$$STRICT>"; fi'`, "packages_except=.")...)
		return slices.Compact(regexp.MustCompile(`<.?>`).FindAllString(out, -1))
	}
	for _, target := range []string{"test", "test-units"} {
		require.Equal(t, []string{"<>"}, strictness(target), target)
		require.Equal(t, []string{"<1>"}, strictness(target, "STRICT=1"), target)
	}
	require.Equal(t, []string{"<>"}, strictness("test-rest", "REST_PKGS=./test/docs"))
	require.Equal(t, []string{"<1>"}, strictness("simulation"))
	gate := []string{"gate", "--old-file=needs-gate", "--old-file=user-namespaces", "GATE=test test-units test-rest", "REST_PKGS=./test/docs"}
	require.Equal(t, []string{"<1>"}, strictness(gate...))
}

func TestOnlyTheGateOfADeveloperAcceptsEarlierResults(t *testing.T) {
	t.Parallel()
	counts := func(args ...string) []string {
		const printCount = `GO=sh -c 'if [ "$$0" = test ]; then case "$$*" in *-count=1*) echo "<1>";; *) echo "<>";; esac; fi'`
		out := runMake(t, append(args, "--silent", "--old-file=needs-gate", "--old-file=user-namespaces", printCount, "packages_except=.", "GATE=test-quick-packages test-units")...)
		return slices.Compact(regexp.MustCompile(`<.?>`).FindAllString(out, -1))
	}
	require.Equal(t, []string{"<>"}, counts("gate"))
	require.Equal(t, []string{"<1>"}, counts("gate", "UNCACHED=1"))
	require.Equal(t, []string{"<1>"}, counts("simulation"))
	ci, err := os.ReadFile("../../.ci/run")
	require.NoError(t, err)
	require.Contains(t, string(ci), "gate UNCACHED=1")
}

func TestACheckIsRepeatedAfterAFailureOrAnEdit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script, err := os.ReadFile("../../hack/unless-unchanged.sh")
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(dir+"/hack", 0o755))
	require.NoError(t, os.WriteFile(dir+"/hack/check.sh", script, 0o644))
	require.NoError(t, exec.CommandContext(t.Context(), "git", "init", "--quiet", dir).Run())
	runs := func(input string, environment ...string) bool {
		require.NoError(t, os.WriteFile(dir+"/input", []byte(input), 0o644))
		cmd := exec.CommandContext(t.Context(), "bash", dir+"/hack/check.sh", "name", "input", "grep", "good", "input")
		cmd.Env = append(append(os.Environ(), "UNCACHED="), environment...)
		out, err := cmd.Output()
		require.Equal(t, strings.Contains(input, "good"), err == nil)
		return !strings.Contains(string(out), "(cached)")
	}
	require.Equal(t, []bool{true, false, true, true, true, true}, []bool{runs("good"), runs("good"), runs("good", "UNCACHED=1"), runs("good too"), runs("bad"), runs("bad")})
}

func TestAnUnknownValueOfStrictIsRefused(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), "make", "help", "STRICT=true")
	cmd.Dir = "../.."
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), `STRICT is "true": set it to 1, or leave it out`)
}

// go test uses the last of several timeouts.
func TestArgumentsOverrideTheTimeoutOfAnEndToEndSuite(t *testing.T) {
	t.Parallel()
	timeout := func(args ...string) string {
		out := runMake(t, append(args, "--dry-run", "MAKE=true")...)
		flags := regexp.MustCompile(`-timeout (\w+)`).FindAllStringSubmatch(out, -1)
		require.NotEmpty(t, flags, out)
		return flags[len(flags)-1][1]
	}
	require.Equal(t, "15m", timeout("e2e-tools"))
	require.Equal(t, "45m", timeout("e2e-debian"))
	require.Equal(t, "90m", timeout("e2e", "PKGS=./test/debian"))
	require.Equal(t, "3h", timeout("e2e-debian", "ARGS=-timeout 3h"))
	require.Equal(t, "3h", timeout("e2e", "PKGS=./test/debian", "ARGS=-timeout 3h"))
}

func TestHelpBeginsWithDailyWork(t *testing.T) {
	t.Parallel()
	require.FileExists(t, "../../hack/help.awk")
	first, rest, _ := strings.Cut(runMake(t, "help"), "\n\n")
	require.Regexp(t, `^Daily work\n  run +Start`, first)
	for target := range strings.FieldsSeq(variable(t, "DAILY_TARGETS")) {
		require.Contains(t, first, "\n  "+target+" ")
		require.NotContains(t, rest, "\n  "+target+" ")
	}
	require.Contains(t, rest, "\n  e2e-guests ")
	require.Contains(t, rest, "\n  bin/kubectl ")
}
