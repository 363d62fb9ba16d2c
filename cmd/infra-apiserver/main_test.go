package main

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// asMain is an environment variable that makes the test binary run main instead of the tests.
const asMain = "INFRA_APISERVER_TEST_AS_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(asMain) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, os.Args[0], args...)
	cmd.Env = append(os.Environ(), asMain+"=1")
	return cmd
}

func TestCommandLine(t *testing.T) {
	for _, c := range []struct {
		args []string
		code int
		want []string
	}{
		{[]string{"--help"}, 0, []string{"serve", "dev"}},
		{[]string{"serve", "--help"}, 0, []string{"--etcd-servers", "--requestheader-client-ca-file", "--credentials-dir", "--workspaces", "--tls-cert-file"}},
		{[]string{"dev", "--help"}, 0, []string{"--data-dir", "--pds", "--secure-port"}},
		{[]string{"serve"}, 1, []string{"set --etcd-servers", "--kubeconfig is empty"}},
		{[]string{"serve", "--feature-gates=Nope=true"}, 1, []string{"feature gate", "Nope"}},
		{[]string{"serve", "extra"}, 1, []string{"extra"}},
		{[]string{"nothing"}, 1, []string{"unknown command"}},
		{[]string{"dev", "--pds", "http://127.0.0.1:1"}, 1, []string{"--identifier"}},
	} {
		cmd := command(t.Context(), c.args...)
		cmd.Dir = t.TempDir()
		out, _ := cmd.CombinedOutput() // The exit code is checked below.
		if code := cmd.ProcessState.ExitCode(); code != c.code {
			t.Errorf("%v: exit %d, want %d\n%s", c.args, code, c.code, out)
		}
		for _, want := range c.want {
			if !strings.Contains(string(out), want) {
				t.Errorf("%v: %q lacks %q", c.args, out, want)
			}
		}
	}
}
