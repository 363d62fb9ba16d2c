package standalone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/wait"
)

func (c *cli) newUpdate() *cobra.Command {
	return &cobra.Command{
		Use:   "update NAME [-- FLAG...]",
		Short: "Update the images of a Compose project, as the timer infra-update@NAME.timer does",
		Long: "Run `kubectl-infra deploy NAME --unattended` with this installation's kubeconfig, after any other update by this command has ended. " +
			"Flags after -- are passed to deploy.",
		Example: "  sudo infra-apiserver standalone update blog\n  sudo infra-apiserver standalone update blog -- --rollback-on-failure=10m",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			config, _, err := c.readConfigForUpdate()
			if err != nil {
				return err
			}
			plugin, err := findPlugin()
			if err != nil {
				return err
			}
			lock, err := awaitTurn(cmd.Context(), config.path("update.lock"), cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			defer lock.Close() //nolint:errcheck // the file is empty
			args = append([]string{"deploy", "--unattended", "--kubeconfig=" + config.path(adminKubeconfig)}, args...)
			deploy := exec.CommandContext(cmd.Context(), plugin, args...) //nolint:gosec // the user chooses the project
			deploy.Stdout, deploy.Stderr = cmd.OutOrStdout(), cmd.ErrOrStderr()
			deploy.Cancel = func() error { return deploy.Process.Signal(os.Interrupt) }
			if err := deploy.Run(); err != nil {
				return fmt.Errorf("the project was not updated (%w)", err)
			}
			return nil
		},
	}
}

// findPlugin prefers the plugin of this program's release.
func findPlugin() (string, error) {
	self, _ := os.Executable() // The search continues on the PATH.
	for _, candidate := range []string{filepath.Join(filepath.Dir(self), "kubectl-infra"), "kubectl-infra"} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", errors.New("kubectl-infra was not found: install it next to infra-apiserver")
}

// awaitTurn locks a file, so that the pulls and starts of several projects do not compete for a small machine.
func awaitTurn(ctx context.Context, path string, messages io.Writer) (*os.File, error) {
	lock, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	announce := sync.OnceFunc(func() { fmt.Fprintln(messages, "Waiting for the end of another update") })
	err = wait.PollUntilContextCancel(ctx, time.Second, true, func(context.Context) (bool, error) {
		if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
			return true, err
		}
		announce()
		return false, nil
	})
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// reportUpdates warns of the timers whose last run has failed. No object shows a run that has not reached its project, for
// example because the name is misspelled.
func (s *status) reportUpdates(ctx context.Context, r *report) {
	if !s.hasUnit() {
		return
	}
	manager, journal := "--user", "journalctl --user"
	if s.absConfig() == systemConfig {
		manager, journal = "--system", "sudo journalctl"
	}
	// A systemd that does not answer runs no timers.
	failed, _ := exec.CommandContext(ctx, "systemctl", manager, "list-units", "--failed", "--plain", "--no-legend", "infra-update@*.service").Output()
	for line := range strings.Lines(string(failed)) {
		unit, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		r.line("Updates", "Warning: the last run of %s has failed. This command shows the reason: %s -n 20 -u %s", unit, journal, shellWord(unit))
	}
}
