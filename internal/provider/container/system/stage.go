//go:build linux

package system

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// The stage is a tmpfs in the boot process's mount namespace. It is crun's bundle, and contains
// everything that bundle/config.json names.
const (
	stage   = hostDir + "/stage"
	rootDir = stage + "/root"
	// sharedDir and unitsDir appear in the guest as /run/infra-host and /run/systemd/system.attached.
	sharedDir = stage + "/shared"
	unitsDir  = stage + "/units"
)

//go:embed bundle
var bundle embed.FS

// maskedUnits cannot work in a container, or would act on the host's behalf.
var maskedUnits = []string{
	"systemd-remount-fs.service", "systemd-growfs-root.service", "systemd-modules-load.service", "systemd-firstboot.service",
	"sys-kernel-debug.mount", "sys-kernel-tracing.mount", "sys-kernel-config.mount", "systemd-networkd-wait-online.service",
	"systemd-timesyncd.service", "grub-common.service", "console-getty.service",
}

// enabledUnits maps each link that enables a unit of the bundle to that unit.
var enabledUnits = map[string]string{
	"multi-user.target.wants/infra-guest.service":                      "infra-guest.service",
	"emergency.target.wants/infra-guest.service":                       "infra-guest.service",
	"rescue.target.wants/infra-guest.service":                          "infra-guest.service",
	"emergency.target.wants/infra-guest-maintenance@emergency.service": "infra-guest-maintenance@.service",
	"rescue.target.wants/infra-guest-maintenance@rescue.service":       "infra-guest-maintenance@.service",
	"sysinit.target.wants/run-proc.mount":                              "run-proc.mount",
	"ssh.service.wants/infra-guest-host-key.service":                   "infra-guest-host-key.service",
}

// mountStage makes the mounts of this process private, and fills the stage.
func (b *boot) mountStage() error {
	unix.Umask(0o022)
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return err
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", stage, "tmpfs", 0, "mode=755"); err != nil {
		return err
	}
	files, _ := fs.Sub(bundle, "bundle") // the name is valid
	if err := os.CopyFS(stage, files); err != nil {
		return err
	}
	errs := []error{b.writeSettings(), os.Chown(mkdir(rootDir), b.FirstID, b.FirstID)}
	for _, unit := range maskedUnits {
		errs = append(errs, os.Symlink("/dev/null", filepath.Join(unitsDir, unit)))
	}
	for link, unit := range enabledUnits {
		mkdir(filepath.Join(unitsDir, filepath.Dir(link)))
		errs = append(errs, os.Symlink("../"+unit, filepath.Join(unitsDir, link)))
	}
	errs = append(errs, bindFile(b.Groups.memoryEvents(), filepath.Join(mkdir(sharedDir), filepath.Base(guest.ContainerMemoryEvents))))
	// The second call replaces the flags of the host's mount, which can include noexec.
	agent := filepath.Join(sharedDir, agentFile)
	errs = append(errs, bindFile(b.Agent, agent), unix.Mount("", agent, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|unix.MS_NOSUID, ""))
	if b.Probe == nil {
		meta, err := os.ReadFile(filepath.Join(b.Dir, "seed", "meta-data"))
		errs = append(errs, err, os.WriteFile(sharedDir+"/meta-data", meta, 0o644)) //nolint:gosec // it contains no secrets
	}
	return errors.Join(errs...)
}

// mkdir creates a directory on the stage, and returns its path. Its first use reports a failure.
func mkdir(path string) string {
	_ = os.MkdirAll(path, 0o755) //nolint:gosec // the guest's root must read it
	return path
}

func bindFile(from, to string) error {
	if err := os.WriteFile(to, nil, 0o600); err != nil {
		return err
	}
	return unix.Mount(from, to, "", unix.MS_BIND, "")
}

// listenForAgent creates the socket to which the agent connects. Only the guest's root may use it.
func (b *boot) listenForAgent() (*os.File, error) {
	path := filepath.Join(sharedDir, filepath.Base(guest.ContainerLine))
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	socket, err := l.File()
	return socket, errors.Join(err, l.Close(), os.Chmod(path, 0o600), os.Chown(path, b.FirstID, b.FirstID))
}

// openConsole creates the pseudoterminal that the guest sees as /dev/console.
func (b *boot) openConsole() (ours, theirs *os.File, err error) {
	if ours, err = os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		return nil, nil, err
	}
	n, err := unix.IoctlGetInt(int(ours.Fd()), unix.TIOCGPTN)
	if err != nil {
		return nil, nil, err
	}
	if err := unix.IoctlSetPointerInt(int(ours.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		return nil, nil, err
	}
	path := "/dev/pts/" + strconv.Itoa(n)
	if theirs, err = os.OpenFile(path, os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		return nil, nil, err
	}
	if err := os.Chown(path, b.FirstID, b.FirstID); err != nil {
		return nil, nil, err
	}
	return ours, theirs, bindFile(path, stage+"/console")
}

// checkMountPoints requires that each mount point on the guest's disk is a directory or is missing. crun before 1.28
// follows a symbolic link there to the host's files (CVE-2026-47766). No process of the guest exists yet.
func checkMountPoints(root string) error {
	for _, name := range []string{"/dev", "/proc", "/run", "/sys"} {
		switch info, err := os.Lstat(root + name); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return err
		case !info.IsDir():
			return fmt.Errorf("%s on the guest's disk is not a directory: remove it from the disk, or replace the guest", name)
		}
	}
	return nil
}
