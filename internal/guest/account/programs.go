//go:build linux

package account

import (
	"io/fs"
	"os"
	"syscall"
)

// SystemProgram returns the path of the system's sudo, su or runuser, or "" if the program is missing
// or cannot switch users in this guest.
func SystemProgram(name string) string {
	if name != "sudo" && OnlyRootMapped() {
		return ""
	}
	for _, dir := range []string{"/usr/bin/", "/bin/", "/usr/sbin/", "/sbin/"} {
		info, err := os.Stat(dir + name)
		if err != nil {
			continue
		}
		if name == "sudo" {
			if owner, ok := info.Sys().(*syscall.Stat_t); ok && owner.Uid == 0 && info.Mode()&fs.ModeSetuid != 0 {
				return dir + name
			}
		} else if _, err := os.Stat("/etc/pam.d/" + name); err == nil {
			return dir + name
		}
	}
	return ""
}
