package system

import (
	"cmp"
	"embed"
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// The stage is a tmpfs in the boot process's mount namespace. It is crun's bundle, and contains
// everything that bundle/config.json names. That file mounts /sys read-only, because systemd would otherwise
// start udev and wait for the partitions in the image's fstab.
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
	"ssh.service.wants/infra-guest-host-key.service":                   "infra-guest-host-key.service",
}

// mountStage makes the mounts of this process private, and fills the stage.
func (b *boot) mountStage() error {
	unix.Umask(0o022)
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return err
	}
	err := cmp.Or(unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""), unix.Mount("tmpfs", stage, "tmpfs", 0, "mode=755"))
	if err != nil {
		return err
	}
	files, _ := fs.Sub(bundle, "bundle") // the name is valid
	errs := []error{os.CopyFS(stage, files), b.writeConfig(), os.Chown(mkdir(rootDir), b.FirstID, b.FirstID)}
	for _, unit := range maskedUnits {
		errs = append(errs, os.Symlink("/dev/null", filepath.Join(unitsDir, unit)))
	}
	for link, unit := range enabledUnits {
		mkdir(filepath.Join(unitsDir, filepath.Dir(link)))
		errs = append(errs, os.Symlink("../"+unit, filepath.Join(unitsDir, link)))
	}
	// The second call replaces the flags of the host's mount, which can include noexec.
	agent := filepath.Join(mkdir(sharedDir), agentFile)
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
	return cmp.Or(os.WriteFile(to, nil, 0o600), unix.Mount(from, to, "", unix.MS_BIND, ""))
}

// capabilities lists all capabilities. They apply only to the guest's own namespaces.
const capabilities = `CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE NET_BIND_SERVICE NET_BROADCAST
NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE
SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND
AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE`

// writeConfig adds the guest's first process to the bundle's config.json.
func (b *boot) writeConfig() error {
	var config map[string]any
	static, _ := bundle.ReadFile("bundle/config.json") // it is embedded
	if err := json.Unmarshal(static, &config); err != nil {
		return err
	}
	args := b.Probe
	if args == nil { // The agent still runs cloud-init for user data that requires it.
		args = []string{systemd, "cloud-init=disabled"}
	}
	var all []string
	for name := range strings.FieldsSeq(capabilities) {
		all = append(all, "CAP_"+name)
	}
	config["process"] = map[string]any{
		"args": args, "cwd": "/", "env": []string{"container=infra", "PATH=/usr/sbin:/usr/bin"}, "user": map[string]int{"uid": 0, "gid": 0},
		"capabilities": map[string][]string{"bounding": all, "effective": all, "permitted": all},
	}
	encoded, err := json.Marshal(config)
	return cmp.Or(err, os.WriteFile(stage+"/config.json", encoded, 0o600))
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
	if err := cmp.Or(err, unix.IoctlSetPointerInt(int(ours.Fd()), unix.TIOCSPTLCK, 0)); err != nil {
		return nil, nil, err
	}
	path := "/dev/pts/" + strconv.Itoa(n)
	theirs, err = os.OpenFile(path, os.O_RDWR|unix.O_NOCTTY, 0)
	return ours, theirs, cmp.Or(err, os.Chown(path, b.FirstID, b.FirstID), bindFile(path, stage+"/console"))
}
