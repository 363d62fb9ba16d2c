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

// Enforcing reports whether SELinux denies what its policy does not allow. An sshd that the agent starts then
// cannot run a shell, because it inherits the agent's domain, which must not enter a user's.
func Enforcing() bool {
	mode, _ := os.ReadFile(enforceFile) // the file is missing if SELinux is disabled
	return bytes.HasPrefix(mode, []byte("1"))
}
