package command

import (
	"errors"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest/agent"
)

// firstPIDs is the namespace of processes that a machine begins with. Its number is the
// kernel's for ever.
const firstPIDs = "pid:[4026531836]"

// endMachine ends the machine with its agent, where that is its init. A container ends with
// its first process by itself.
func endMachine(how agent.ShutdownKind) error {
	namespace, err := os.Readlink("/proc/self/ns/pid")
	if err != nil || os.Getpid() != 1 || namespace != firstPIDs {
		return nil //nolint:nilerr // without /proc it is no machine of ours
	}
	unix.Sync()
	_ = unix.Mount("", "/", "", unix.MS_REMOUNT|unix.MS_RDONLY, "") // else the next start puts the disk in order
	if how == agent.Rebooted {
		return unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART)
	}
	return unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
}

// findProgram finds one by PATH, also where it has a relative one.
func findProgram(name string) (string, error) {
	path, err := exec.LookPath(name)
	if errors.Is(err, exec.ErrDot) {
		err = nil
	}
	return path, err
}
