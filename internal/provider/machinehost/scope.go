package machinehost

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// Scope returns a prefix for a command line. The prefix runs a guest's helper in a new systemd scope
// with the given properties, and does not fork. The scope is a cgroup outside the controller's unit, so
// restarting that unit does not affect the guest. When the host shuts down, systemd sends SIGTERM to
// the scope before the host's disks are unmounted, and waits for up to exitTimeout.
func Scope(helper, name string, exitTimeout time.Duration, properties ...string) []string {
	command := []string{
		"systemd-run", "--scope", "--quiet", "--collect", "--slice=machine.slice",
		"--unit=" + helper + "-" + name + "-" + strings.ToLower(rand.Text()[:8]), "--description=Guest " + name,
		"--property=After=local-fs.target remote-fs.target network.target",
		fmt.Sprintf("--property=TimeoutStopSec=%d", exitTimeout/time.Second),
	}
	for _, property := range properties {
		command = append(command, "--property="+property)
	}
	return append(command, "--")
}

// ScopeWorks reports whether this process can run a program with a prefix that Scope has returned.
func ScopeWorks(ctx context.Context, prefix []string) bool {
	if !HasSystemd() || os.Geteuid() != 0 {
		return false
	}
	return exec.CommandContext(ctx, prefix[0], append(prefix[1:], "true")...).Run() == nil //nolint:gosec // a fixed command
}

// HasSystemd reports whether systemd manages the host. See sd_booted(3).
func HasSystemd() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil
}
