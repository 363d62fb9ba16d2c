package system

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
	guestmachine "socialweb.computer/infra-apiserver/internal/guest/machine"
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
	for _, name := range []string{"user", "net"} {
		err = cmp.Or(err, bindFile(fmt.Sprintf("/proc/%d/ns/%s", holder.Process.Pid, name), filepath.Join(stage, name)))
	}
	return errors.Join(err, input.Close(), holder.Wait())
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
		n := &guest.Network
		return cmp.Or(unix.IoctlIfreq(socket, unix.SIOCSIFMTU, request), guestmachine.Configure(device, netip.PrefixFrom(n.Address, n.Prefix.Bits()), n.Gateway))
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
