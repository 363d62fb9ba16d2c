package testinstallation

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Documented returns the shell blocks in a section of docs/recovery.md or docs/recovery-operators.md.
func (i *Installation) Documented(section string) (blocks []string) {
	i.t.Helper()
	for _, name := range []string{"recovery.md", "recovery-operators.md"} {
		page, err := os.ReadFile(filepath.Join(i.Root, "docs", name))
		require.NoError(i.t, err)
		_, text, _ := strings.Cut(string(page), "\n## "+section+"\n")
		text, _, _ = strings.Cut(text, "\n## ")
		for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(text, -1) {
			blocks = append(blocks, block[1])
		}
	}
	require.NotEmpty(i.t, blocks, "no commands in section %q", section)
	return blocks
}

// Shell runs commands in the installation's directory, and returns their output.
func (i *Installation) Shell(commands string) string {
	i.t.Helper()
	cmd := exec.CommandContext(i.t.Context(), "bash", "-ec", commands)
	cmd.Dir, cmd.Env = i.Dir, append(i.environment(), "KUBECONFIG="+i.Kubeconfig())
	out, err := cmd.CombinedOutput()
	require.NoError(i.t, err, "%s\n%s", commands, out)
	return string(out)
}

// Get evaluates a JSONPath expression on an object or a list.
func (i *Installation) Get(object, path string) string {
	i.t.Helper()
	return i.Run(i.t, "get", object, "--ignore-not-found", "-o", "jsonpath={"+path+"}")
}

// Await waits until a JSONPath expression has the wanted value.
func (i *Installation) Await(object, path, want string) {
	i.t.Helper()
	i.Until(object+" "+path+" is "+want, func() error {
		if got := i.Do(i.t, "", "get", object, "--ignore-not-found", "-o", "jsonpath={"+path+"}"); got.Code != 0 || got.Out != want {
			return fmt.Errorf("got %+v", got)
		}
		return nil
	})
}

// Until waits for a condition. It logs the installation's objects if the condition stays false.
func (i *Installation) Until(what string, ok func() error) {
	i.t.Helper()
	defer func() {
		if i.t.Failed() {
			i.t.Log(i.Do(i.t, "", "get", "infras,computecontracts,manageddeployments", "-o", "yaml").Out)
		}
	}()
	testwait.Until(i.t, what, ok)
}

// ReasonOf returns the JSONPath expression for a condition's reason.
func ReasonOf(condition string) string {
	return `.status.conditions[?(@.type=="` + condition + `")].reason`
}
