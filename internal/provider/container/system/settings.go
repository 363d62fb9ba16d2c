//go:build linux

package system

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// This file completes the bundle for one boot. bundle/config.json mounts /sys read-only, because systemd would
// otherwise start udev and wait for the partitions in the image's fstab.

// capabilities lists all capabilities. They apply only to the guest's own namespaces.
const capabilities = `CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE NET_BIND_SERVICE NET_BROADCAST
NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE
SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND
AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE`

// object is a JSON object.
type object = map[string]any

// writeSettings writes the files of the stage that depend on the guest or on the boot.
func (b *boot) writeSettings() error {
	profile, err := loadProfile()
	if err != nil {
		return err
	}
	config, err := b.runtimeConfig(profile)
	if err != nil {
		return err
	}
	files := map[string]string{"config.json": config, "boot_id": newBootID()}
	for _, template := range []string{"logind.conf", "units/tmp.mount.d/infra-guest.conf"} {
		files[template] = b.expand(template)
	}
	for name, content := range files {
		if err := os.WriteFile(stage+"/"+name, []byte(content), 0o644); err != nil { //nolint:gosec // every user of the guest reads them
			return err
		}
	}
	return nil
}

// expand returns a file of the bundle with the values of its variables. A tmpfs would otherwise take its size from
// the host's memory. A full /tmp and a full /dev/shm together leave a third, and systemd requires some room in /run.
func (b *boot) expand(name string) string {
	memory := b.Spec.Memory
	values := map[string]int64{"TMP_SIZE": memory / 3, "RUN_SIZE": max(memory/5, 48<<20), "USER_RUN_SIZE": memory / 10, "LAST_ID": mappedIDs - 1}
	template, _ := bundle.ReadFile("bundle/" + name) // it is embedded
	return os.Expand(string(template), func(variable string) string { return strconv.FormatInt(values[variable], 10) })
}

// runtimeConfig returns config.json with the guest's first process and the rules for sockets.
func (b *boot) runtimeConfig(profile string) (string, error) {
	var config object
	if err := json.Unmarshal([]byte(b.expand("config.json")), &config); err != nil {
		return "", err
	}
	args := b.Probe
	if args == nil { // The agent still runs cloud-init for user data that requires it.
		args = []string{systemd, "cloud-init=disabled"}
	}
	var all []string
	for name := range strings.FieldsSeq(capabilities) {
		all = append(all, "CAP_"+name)
	}
	process := object{
		"args": args, "cwd": "/", "env": []string{"container=infra", "PATH=/usr/sbin:/usr/bin"}, "user": object{"uid": 0, "gid": 0},
		"capabilities": object{"bounding": all, "effective": all, "permitted": all},
	}
	if profile != "" {
		process["apparmorProfile"] = profile
	}
	config["process"] = process
	seccomp := config["linux"].(object)["seccomp"].(object)
	seccomp["syscalls"] = append(seccomp["syscalls"].([]any), socketRules()...)
	encoded, err := json.Marshal(config)
	return string(encoded), err
}

// socketRules refuses the socket families that services do not use. Some of them bypass the guest's network, such
// as AF_VSOCK. The old x86 call socketcall hides the family from a filter, so libseccomp refuses it for all families.
func socketRules() []any {
	refuse := func(operator string, family int) object {
		return object{
			"action": "SCMP_ACT_ERRNO", "errnoRet": int(unix.EAFNOSUPPORT), "names": []string{"socket", "socketpair"},
			"args": []object{{"index": 0, "op": operator, "value": family}},
		}
	}
	rules := []any{refuse("SCMP_CMP_GT", unix.AF_PACKET)}
	for family := range unix.AF_PACKET {
		switch family {
		case unix.AF_UNIX, unix.AF_INET, unix.AF_INET6, unix.AF_NETLINK:
		default:
			rules = append(rules, refuse("SCMP_CMP_EQ", family))
		}
	}
	return rules
}

// newBootID returns a random UUID in the format of /proc/sys/kernel/random/boot_id.
func newBootID() string {
	id := make([]byte, 16)
	_, _ = rand.Read(id)                            // it never fails
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // the version and the variant
	return fmt.Sprintf("%x-%x-%x-%x-%x\n", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// loadProfile loads bundle/apparmor.profile, and returns its name. The name is empty if the host has no profiles.
func loadProfile() (string, error) {
	enabled, _ := os.ReadFile("/sys/module/apparmor/parameters/enabled") // it is missing without AppArmor
	if !strings.HasPrefix(string(enabled), "Y") {
		return "", nil
	}
	switch err := run(context.Background(), "apparmor_parser", "--replace", "--skip-cache", stage+"/apparmor.profile"); {
	case errors.Is(err, errNotInstalled):
		return "", nil
	case err != nil:
		return "", fmt.Errorf("cannot load the guests' AppArmor profile: %w", err)
	}
	return "infra-container", nil
}
