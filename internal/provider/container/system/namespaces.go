//go:build linux

package system

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
	guestboot "socialweb.computer/infra-apiserver/internal/guest/boot"
	"socialweb.computer/infra-apiserver/internal/provider/machine/network"
)

// createNamespaces creates the guest's user and network namespaces, and mounts them on the stage.
func (b *boot) createNamespaces() error {
	cat, err := findProgram("cat")
	if err != nil {
		return err
	}
	ids := []syscall.SysProcIDMap{{HostID: b.FirstID, Size: mappedIDs}}
	holder := &exec.Cmd{Path: cat, Args: []string{"cat"}, Dir: "/", SysProcAttr: &unix.SysProcAttr{
		Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNET, UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true,
	}}
	input, err := holder.StdinPipe()
	if err != nil {
		return err
	}
	// The kernel counts a namespace's inotify instances and similar resources against its creator. If that
	// were root, a guest could exhaust them for the host. The thread therefore keeps only root's capabilities.
	err = onThread(func() error {
		const keepCapabilities = 1 << 2 // SECBIT_NO_SETUID_FIXUP
		if err := unix.Prctl(unix.PR_SET_SECUREBITS, keepCapabilities, 0, 0, 0); err != nil {
			return err
		}
		id := uintptr(b.FirstID)
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, id, id, id); errno != 0 {
			return errno
		}
		return holder.Start()
	})
	if err != nil {
		return fmt.Errorf("cannot create a user namespace: set the sysctl user.max_user_namespaces above 0, and do not run this program in a container (%w)", err)
	}
	keep := func(name string) error {
		return bindFile(fmt.Sprintf("/proc/%d/ns/%s", holder.Process.Pid, name), filepath.Join(stage, name))
	}
	return errors.Join(keep("user"), keep("net"), input.Close(), holder.Wait())
}

// ownClocks returns the prefix for a command line whose uptime starts at zero. It is empty if the kernel has no time
// namespaces. Before Linux 6.2, a Go program cannot start a child in such a namespace, so unshare does that.
func ownClocks() ([]string, error) {
	if _, err := os.Stat("/proc/self/ns/time"); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	unshare, err := findProgram("unshare")
	if err != nil {
		return nil, err
	}
	prefix := []string{unshare, "--time"}
	for flag, clock := range map[string]int32{"--monotonic": unix.CLOCK_MONOTONIC, "--boottime": unix.CLOCK_BOOTTIME} {
		var now unix.Timespec
		if err := unix.ClockGettime(clock, &now); err != nil {
			return nil, err
		}
		prefix = append(prefix, fmt.Sprintf("%s=%d", flag, -now.Sec))
	}
	return prefix, nil
}

// leaveSessionKeyring gives the calling thread an empty keyring, so that its children cannot use the controller's keys.
// crun's own keyring would be shared by all guests, because it is named after the container.
func leaveSessionKeyring() error {
	if _, err := unix.KeyctlInt(unix.KEYCTL_JOIN_SESSION_KEYRING, 0, 0, 0, 0); err != nil && !errors.Is(err, unix.ENOSYS) {
		return fmt.Errorf("cannot create the guest's keyring: %w", err)
	}
	return nil
}

// createInterface creates and configures eth0 in the guest's network namespace. It returns the other end.
func (b *boot) createInterface() (tap *os.File, err error) {
	const device = "eth0"
	err = onThread(func() error {
		namespace, err := os.Open(stage + "/net")
		if err != nil {
			return err
		}
		defer namespace.Close() //nolint:errcheck // nothing was written
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("/dev/net/tun: %w: run modprobe tun", err)
		}
		tap = os.NewFile(uintptr(fd), "tap")
		request, _ := unix.NewIfreq(device) // the name is short enough
		request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
			return err
		}
		socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(socket) //nolint:errcheck // nothing was written
		request.SetUint32(uint32(network.MTU(b.Limits.Bandwidth)))
		if err := unix.IoctlIfreq(socket, unix.SIOCSIFMTU, request); err != nil {
			return err
		}
		n := &guest.Network
		return guestboot.Configure(device, netip.PrefixFrom(n.Address, n.Prefix.Bits()), n.Gateway)
	})
	if err != nil {
		return nil, fmt.Errorf("cannot create the guest's network interface: %w", err)
	}
	return tap, nil
}

// raiseLimits raises the resource limits that the guest inherits as far as the host allows. Docker fails
// to start a container whose ulimits exceed them, and the cgroups still limit the guest.
func raiseLimits() {
	for resource, limit := range map[int]uint64{unix.RLIMIT_NOFILE: 1 << 20, unix.RLIMIT_MEMLOCK: unix.RLIM_INFINITY, unix.RLIMIT_NPROC: unix.RLIM_INFINITY} {
		_ = unix.Setrlimit(resource, &unix.Rlimit{Cur: limit, Max: limit}) // it fails without CAP_SYS_RESOURCE
	}
}
