package v1alpha1

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Defaults of ContractData. The server does not store them, so use the methods of ContractData.
const (
	DefaultBackupEverySeconds    = 3600
	DefaultBackupKeepDays        = 30
	DefaultBackupMaxPauseSeconds = 10
	DefaultBackupMaxSize         = 50 << 30
)

// Limits of a contract's data and of its status.
const (
	// MaxDataPaths limits the entries of ContractData.Paths.
	MaxDataPaths = 32
	// MaxDataPathBytes limits the length of each path.
	MaxDataPathBytes = 1024
	// MaxListedBackups limits the backups that a status lists for one contract.
	MaxListedBackups = 64
	// MaxListedBackupsTotal limits the backups that an Infra's status lists for all contracts.
	MaxListedBackupsTotal = 1024
	// MaxAppliedFrom limits the entries of GuestDataStatus.AppliedFrom.
	MaxAppliedFrom = 32
	// MaxListeningPorts limits the entries of GuestDataStatus.ListeningPorts.
	MaxListeningPorts = 64
	// MaxTakenPorts limits the entries of GuestDataStatus.TakenPorts.
	MaxTakenPorts = 256
	// MaxBackupTokenBytes limits BackupLocation.Request, GuestDataStatus.FenceID and the values of the
	// annotations that request a backup.
	MaxBackupTokenBytes = 253
)

// FromNone is the value of ContractData.From that starts a guest without data.
const FromNone = "none"

// Every returns the interval between scheduled backups.
func (d *ContractData) Every() time.Duration {
	if d == nil || d.EverySeconds == nil {
		return DefaultBackupEverySeconds * time.Second
	}
	return time.Duration(*d.EverySeconds) * time.Second
}

// Days returns the number of days for which backups are kept.
func (d *ContractData) Days() int {
	if d == nil || d.KeepDays == nil {
		return DefaultBackupKeepDays
	}
	return int(*d.KeepDays)
}

// MaxPause returns how long a backup may pause the guest's processes.
func (d *ContractData) MaxPause() time.Duration {
	if d == nil || d.MaxPauseSeconds == nil {
		return DefaultBackupMaxPauseSeconds * time.Second
	}
	return time.Duration(*d.MaxPauseSeconds) * time.Second
}

// SizeLimit returns how many bytes the repository may use.
func (d *ContractData) SizeLimit() int64 {
	if d == nil || d.MaxSize == nil {
		return DefaultBackupMaxSize
	}
	return d.MaxSize.Value()
}

// Script returns prepare. The receiver may be nil.
func (d *ContractData) Script() string {
	if d == nil {
		return ""
	}
	return d.Prepare
}

// RestoreKey identifies the restore that from and restoreToken request, as appliedFrom lists it. It
// is empty without from.
func (d *ContractData) RestoreKey() string {
	switch {
	case d == nil || d.From == "":
		return ""
	case d.RestoreToken == "":
		return d.From
	}
	return d.From + "#" + shortHash(d.RestoreToken)
}

// BackupOf returns the entry of spec.backups for a contract, or nil if there is none.
func (s *InfraSpec) BackupOf(contract string) *ContractBackup {
	for i := range s.Backups {
		if s.Backups[i].Contract == contract {
			return &s.Backups[i]
		}
	}
	return nil
}

// BackupRepository returns the name of a contract's repository.
func BackupRepository(infra, contract string) string { return infra + "/" + contract }

// CheckBackupRepository returns an error unless name has the form INFRA/CONTRACT. A valid name is a
// relative path that stays below the backup location.
func CheckBackupRepository(name string) error {
	infra, contract, _ := strings.Cut(name, "/")
	if len(validation.IsDNS1123Subdomain(infra)) > 0 || len(validation.IsDNS1123Label(contract)) > 0 {
		return errors.New("must be the names of an Infra and of its contract, such as shop/db")
	}
	return nil
}

// BackupSource is a parsed value of ContractData.From. The zero value selects the newest backup.
//
// +k8s:openapi-gen=false
// +k8s:deepcopy-gen=false
type BackupSource struct {
	// Repository is INFRA/CONTRACT. It is empty for the contract's own repository.
	Repository string
	// ID is a backup's ID, or a prefix of it.
	ID string
	// None means that the guest starts without data.
	None bool
}

// ParseFrom parses a value of ContractData.From.
func ParseFrom(from string) (BackupSource, error) {
	if from == "" || from == FromNone {
		return BackupSource{None: from == FromNone}, nil
	}
	source := BackupSource{ID: from}
	if repository, id, ok := strings.Cut(from, "@"); ok {
		if err := CheckBackupRepository(repository); err != nil {
			return BackupSource{}, fmt.Errorf("the part before @ %w", err)
		}
		source = BackupSource{Repository: repository, ID: id}
	}
	if !IsBackupID(source.ID) {
		return BackupSource{}, errors.New("must be none, ID or INFRA/CONTRACT@ID, where ID is 8 to 64 lower case hexadecimal digits; `kubectl infra backups` lists the IDs")
	}
	return source, nil
}

// IsBackupID reports whether id consists of 8 to 64 lower case hexadecimal digits.
func IsBackupID(id string) bool {
	return len(id) >= 8 && len(id) <= 64 && strings.Trim(id, "0123456789abcdef") == ""
}

// refusedDirectories belong to the image, the kernel or the agent. A restore into one of them would
// break the new guest or give it the old guest's identity. The list includes the usual symbolic
// links to /usr and /run.
var refusedDirectories = []string{
	"/bin", "/boot", "/dev", "/lib", "/lib32", "/lib64", "/libx32", "/proc", "/run", "/sbin", "/sys",
	"/var/lib/infra-guest", "/var/lib/cloud", "/var/lock", "/var/run",
	// These hold the agent and the machine's identity.
	"/etc/infra", "/usr/local/sbin", "/etc/cloud", "/etc/dbus-1", "/etc/machine-id", "/etc/hostname",
	// These control logins.
	"/etc/ssh", "/etc/pam.d", "/etc/security", "/etc/selinux", "/etc/sudoers", "/etc/sudoers.d", "/etc/passwd", "/etc/shadow", "/etc/group", "/etc/gshadow",
	// These control the boot.
	"/etc/systemd", "/usr/local/lib/systemd", "/etc/init.d", "/etc/rc.d", "/etc/runlevels", "/etc/default", "/etc/sysconfig", "/etc/fstab", "/etc/grub.d",
	"/etc/initramfs-tools", "/etc/dracut.conf.d", "/etc/kernel", "/etc/modprobe.d", "/etc/modules-load.d", "/etc/udev", "/etc/alternatives", "/etc/ld.so.conf.d",
	// These configure the network.
	"/etc/network", "/etc/netplan", "/etc/NetworkManager", "/etc/dhcp", "/etc/resolvconf", "/etc/resolv.conf", "/etc/hosts",
}

// CheckDataPath returns an error if a contract cannot declare dir beside the other paths.
func CheckDataPath(dir string, others ...string) error {
	const remedy = "name only the directories that contain your data, such as /srv or /etc/postgresql"
	switch {
	case len(dir) > MaxDataPathBytes:
		return fmt.Errorf("must have at most %d bytes", MaxDataPathBytes)
	case !utf8.ValidString(dir) || strings.ContainsFunc(dir, func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Bidi_Control) }):
		return errors.New("must be UTF-8 text without control characters")
	case !path.IsAbs(dir):
		return errors.New("must be an absolute path, such as /srv")
	case path.Clean(dir) != dir:
		return fmt.Errorf("must be a clean path: write %q", path.Clean(dir))
	case dir == "/":
		return errors.New("the whole file system cannot be backed up: " + remedy)
	case dir == "/etc":
		return errors.New("/etc belongs to the guest's system and cannot move to another guest: " + remedy)
	case within(dir, "/usr") && !within(path.Dir(dir), "/usr/local"):
		return errors.New("/usr belongs to the guest's system, except for the directories below /usr/local: " + remedy)
	}
	for _, refused := range refusedDirectories {
		switch {
		case within(dir, refused):
			return fmt.Errorf("%s belongs to the guest's system and cannot move to another guest: %s", refused, remedy)
		case within(refused, dir):
			return fmt.Errorf("contains %s, which belongs to the guest's system: %s", refused, remedy)
		}
	}
	for _, other := range others {
		switch {
		case dir == other:
			return errors.New("is listed twice: remove one entry")
		case within(dir, other) || within(other, dir):
			return fmt.Errorf("overlaps %q: keep only the outer directory", other)
		}
	}
	return nil
}

// Covers reports whether a directory is one of the declared paths, or lies below one.
func (d *ContractData) Covers(dir string) bool {
	return d != nil && slices.ContainsFunc(d.Paths, func(own string) bool { return within(dir, own) })
}

// within reports whether dir is parent or lies below it.
func within(dir, parent string) bool { return dir == parent || strings.HasPrefix(dir, parent+"/") }
