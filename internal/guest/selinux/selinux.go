// Package selinux reports the mode of SELinux in a guest.
package selinux

import (
	"bytes"
	"os"
)

const enforceFile = "/sys/fs/selinux/enforce"

// Enabled reports whether SELinux is enforcing or permissive.
func Enabled() bool {
	_, err := os.Stat(enforceFile)
	return err == nil
}

// Enforcing reports whether SELinux is in enforcing mode. In that mode, an sshd that the agent has
// started cannot run a shell. Such an sshd inherits the agent's SELinux domain, and that domain is
// not allowed to transition to a user domain.
func Enforcing() bool {
	mode, _ := os.ReadFile(enforceFile) // the file is missing if SELinux is disabled
	return bytes.HasPrefix(mode, []byte("1"))
}
