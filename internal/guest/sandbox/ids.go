//go:build linux

package sandbox

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// If the host's root user starts a guest, the guest's IDs map to this range, which systemd reserves
// for containers. The guest's root must not map to the host's root. Otherwise the guest could
// access privileged files in /proc and privileged sockets in the host's network.
const (
	firstID = 0x6B48_0000
	countID = 0x1_0000
)

// ids describes how a guest's user and group IDs map to the host's.
type ids struct {
	many bool // if false, only root is mapped, to the user that started the program
}

func chooseIDs() ids {
	if os.Geteuid() != 0 {
		return ids{}
	}
	// In a container, the user namespace may not include the whole ID range. In that case, the
	// guest gets only one ID.
	var first, outside, count int64
	data, err := os.ReadFile("/proc/self/uid_map")
	if err != nil {
		return ids{}
	}
	_, err = fmt.Sscan(string(data), &first, &outside, &count)
	return ids{many: err == nil && first+count >= firstID+countID}
}

// attributes returns the process attributes that create the namespaces. Ambient capabilities keep
// the child privileged until it becomes root in the new namespaces. The child gets its own session,
// so that Ctrl-C at the terminal does not reach the child.
func (i ids) attributes() *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC,
		Setsid:     true,
		Pdeathsig:  syscall.SIGKILL,
	}
	if i.many {
		all := []syscall.SysProcIDMap{{ContainerID: 0, HostID: firstID, Size: countID}}
		a.UidMappings, a.GidMappings, a.GidMappingsEnableSetgroups = all, all, true
	} else {
		a.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}}
		a.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}}
	}
	for capability := uintptr(0); capability <= unix.CAP_LAST_CAP; capability++ {
		a.AmbientCaps = append(a.AmbientCaps, capability)
	}
	return a
}

// The method named own changes a directory's owner to the guest's root user. It is not recursive,
// because the guest already owns the directory's contents.
func (i ids) own(path string) error {
	if !i.many {
		return nil
	}
	return os.Lchown(path, firstID, firstID)
}
