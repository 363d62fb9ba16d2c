//go:build linux

package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/account"
)

// linkCommands creates symbolic links in guest.BinDir that point to the agent. That directory comes
// first in the PATH. If the agent is the init process, the links include the shutdown commands.
// They also replace programs such as sudo, if user data expects them and the image lacks them.
func linkCommands() error {
	if err := os.MkdirAll(guest.BinDir, 0o755); err != nil { //nolint:gosec // every user runs these commands
		return err
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	links := map[string]string{"infra-guest": program} // in a sandbox, this path already exists
	if os.Getpid() == 1 {
		for _, name := range []string{"poweroff", "halt", "shutdown", "reboot"} {
			links[name] = "infra-guest"
		}
	}
	for _, name := range []string{"sudo", "su", "runuser"} {
		if account.SystemProgram(name) == "" {
			links[name] = "infra-guest"
		}
	}
	if _, err := os.Stat("/var/lib/cloud"); err != nil { // a sandbox can see its host's program, which cannot work there
		links["cloud-init-per"] = "infra-guest"
	}
	for name, target := range links {
		if err := os.Symlink(target, filepath.Join(guest.BinDir, name)); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	// Login shells replace the PATH that they inherit, so add guest.BinDir again in a profile
	// script.
	profile := fmt.Sprintf("PATH=%s:$PATH\n", guest.BinDir)
	if err := os.WriteFile("/etc/profile.d/infra-guest.sh", []byte(profile), 0o644); err != nil && !errors.Is(err, fs.ErrNotExist) { //nolint:gosec // every user reads it
		// Only log the error, because a guest with a full or read-only disk must still accept
		// logins.
		klog.Background().Error(err, "Failed to add the agent's commands to the PATH of login shells")
	}
	return nil
}
