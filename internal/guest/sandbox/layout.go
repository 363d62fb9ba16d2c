//go:build linux

package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
)

func mount(source, target, kind string, flags uintptr, data string) error {
	if err := makeDir(target); err != nil {
		return err
	}
	if err := unix.Mount(source, target, kind, flags, data); err != nil {
		return &fs.PathError{Op: "mount", Path: "/" + target, Err: err}
	}
	return nil
}

func bind(source, target string) error {
	if err := unix.Mount(source, target, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return &fs.PathError{Op: "bind", Path: source, Err: err}
	}
	return nil
}

// show makes a path of the host available at the same path in the guest. It mounts a file or
// directory read-only, and recreates a symbolic link. It does nothing if the path does not exist on
// the host.
func show(source string) error {
	info, err := os.Lstat(source)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	target := "." + source
	switch {
	case info.Mode()&fs.ModeSymlink != 0:
		link, err := os.Readlink(source)
		if err != nil {
			return err
		}
		return makeLink(link, target)
	case info.IsDir():
		err = makeDir(target)
	default:
		err = makeFile(target)
	}
	if err != nil {
		return err
	}
	if err := bind(source, target); err != nil {
		return err
	}
	readOnly := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
	if err := unix.MountSetattr(unix.AT_FDCWD, target, unix.AT_RECURSIVE, &readOnly); err != nil {
		return fmt.Errorf("read-only %s (Linux 5.12 or later): %w", source, err)
	}
	return nil
}

func showAll(paths ...string) error {
	for _, path := range paths {
		if err := show(path); err != nil {
			return err
		}
	}
	return nil
}

// showPrograms mounts the host's programs and libraries. It includes the package databases, so that
// package managers can list what is installed.
func showPrograms() error {
	return showAll("/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/libx32", "/nix/store", "/var/lib/dpkg", "/var/lib/rpm", "/lib/apk")
}

// showSys mounts the parts of /sys that describe the hardware, read-only.
func showSys() error {
	return showAll("/sys/block", "/sys/bus", "/sys/class", "/sys/dev", "/sys/devices")
}

func layOutDev() error {
	if err := mount("tmpfs", "dev", "tmpfs", unix.MS_NOSUID, "mode=755"); err != nil {
		return err
	}
	for _, name := range []string{"null", "zero", "full", "random", "urandom", "tty"} {
		if err := makeFile("dev/" + name); err != nil {
			return err
		}
		if err := bind("/dev/"+name, "dev/"+name); err != nil {
			return err
		}
	}
	for name, target := range map[string]string{
		"fd": "/proc/self/fd", "stdin": "/proc/self/fd/0", "stdout": "/proc/self/fd/1", "stderr": "/proc/self/fd/2", "ptmx": "pts/ptmx",
	} {
		if err := makeLink(target, "dev/"+name); err != nil {
			return err
		}
	}
	if err := mount("devpts", "dev/pts", "devpts", unix.MS_NOSUID|unix.MS_NOEXEC, "newinstance,ptmxmode=0666,mode=0620"); err != nil {
		return err
	}
	return mount("tmpfs", "dev/shm", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=1777")
}

// showAgent mounts this program into a directory in the guest's PATH.
func showAgent() error {
	target := "." + path.Join(guest.RunDir, "bin", "infra-guest")
	if err := makeFile(target); err != nil {
		return err
	}
	return bind("/proc/self/exe", target)
}
