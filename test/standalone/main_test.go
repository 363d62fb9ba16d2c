//go:build e2e

// Package standalone tests the released programs on a simulated internet. The tests run in their own network,
// mount and PID namespaces, so they reach no real network and change nothing on the machine.
package standalone

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

const inNamespaces = "INFRA_TEST_IN_NAMESPACES"

func TestMain(m *testing.M) {
	if os.Getenv(inNamespaces) != "" {
		os.Exit(m.Run())
	}
	cmd := exec.Command("unshare", append([]string{"--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}, os.Args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), inNamespaces+"=1"), os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "The tests failed, or could not start without root:", err)
		os.Exit(1)
	}
}

// The cases share one PDS and one packaged version of the programs.
func TestStandalone(t *testing.T) {
	w := newWorld(t)
	for name, run := range map[string]func(*testing.T, *world){"package": testPackage, "tutorial": testTutorial, "oauth": testOAuth, "one machine": testOneMachine} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, w)
		})
	}
}
