package kubectl

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/cmd/kubectlinfra"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// asPlugin is the name of an environment variable. If the variable is set, the test binary acts as
// the plugin. The test therefore does not have to build the plugin.
const asPlugin = "TEST_AS_KUBECTL_INFRA"

// completionTime is the plugin's timeout for shell completion. If the timeout expires, the plugin
// suggests nothing.
const completionTime = 5 * time.Second

// plugin runs the plugin if kubectl started this process as the plugin.
func plugin() (code int, called bool) {
	if os.Getenv(asPlugin) == "" {
		return 0, false
	}
	return kubectlinfra.Run(context.Background(), os.Args[1:], kubectlinfra.Streams{Out: os.Stdout, Err: os.Stderr}), true
}

// withPlugin returns a kubectl that has the plugin and its completion helper on the PATH.
func withPlugin(t *testing.T, k *testkubectl.Kubectl) *testkubectl.Kubectl {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(testkubectl.Program(t), filepath.Join(dir, "kubectl")); err != nil {
		t.Fatal(err)
	}
	write("kubectl-infra", "#!/bin/sh\n"+asPlugin+"=1 exec '"+self+"' \"$@\"\n")
	k = k.With("PATH=" + dir + string(os.PathListSeparator) + os.Getenv("PATH"))
	write("kubectl_complete-infra", k.Run(t, "infra", "completion"))
	return k
}

// testPlugin checks that kubectl finds the plugin, and that the plugin uses kubectl's cluster. The
// plugin's output, exit code and completions must reach the user.
func testPlugin(t *testing.T, e env) {
	e.create(t, "plugged")
	k := withPlugin(t, e.k)
	if out := k.Run(t, "infra", "request", "plugged", "web"); out != "infra.socialweb.computer/plugged contract/web requested\n" {
		t.Error(out)
	}
	if c := e.record(t, "plugged")["contracts"].([]any)[0].(map[string]any); c["state"] != "requested" {
		t.Errorf("contract in the record = %v, want state requested", c)
	}
	if out := k.Run(t, "infra", "tree", "inf/plugged"); !strings.Contains(out, "\nInfra/plugged") || !strings.Contains(out, "─Contract/web") {
		t.Error(out)
	}
	if out := k.Run(t, "infra", "record", "plugged"); !strings.Contains(strings.Join(strings.Fields(out), " "), ` contracts[0].state "requested" "requested" `) {
		t.Error(out)
	}
	if r := k.Do(t, "", "infra", "record", "nothing", "--exit-code"); r.Code != 2 || r.Err != "Error from server (NotFound): infras.socialweb.computer \"nothing\" not found\n" {
		t.Errorf("record of a missing object: got %+v, want exit code 2 and NotFound", r)
	}
	if r := k.Do(t, "", "infra", "wait", "plugged", "--for=phase=Degraded", "--timeout=0"); r.Code != 1 || r.Err != "error: condition not met for infras/plugged\n" {
		t.Errorf("wait for an unmet condition: got %+v, want exit code 1", r)
	}
	testwait.Until(t, "completion in time", func() error {
		begin := time.Now()
		out := k.Run(t, "__complete", "infra", "release", "plugged", "")
		if strings.HasPrefix(out, "web\tRequested\n") {
			return nil
		}
		if time.Since(begin) < completionTime {
			t.Fatalf("completions = %s, want web", out)
		}
		return errors.New("the completion timed out")
	})
}
