//go:build linux

package agent

import (
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// After each upgrade of a package, Ubuntu's needrestart restarts the services whose processes use an old
// library. The user data's processes belong to the agent's service, so that would interrupt them.
const (
	needrestartFile = "/etc/needrestart/conf.d/infra-guest.conf"
	needrestartText = "$nrconf{override_rc}{qr(^infra-guest)} = 0;\n"
)

// exemptFromNeedrestart also writes the file if needrestart is absent, because the user data can install it.
func (a *Agent) exemptFromNeedrestart() {
	if old, err := os.ReadFile(needrestartFile); err == nil && string(old) == needrestartText {
		return
	}
	err := os.MkdirAll(filepath.Dir(needrestartFile), 0o755) //nolint:gosec // as in needrestart's package
	if err == nil {
		err = atomicfile.Write(needrestartFile, []byte(needrestartText), 0o644)
	}
	if err != nil {
		a.log.Error(err, "Failed to keep needrestart from restarting the agent")
	}
}
