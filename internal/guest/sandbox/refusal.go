//go:build linux

package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// restrictions lists the settings with which a kernel denies user namespaces to ordinary users.
var restrictions = []struct{ name, blocking, working string }{
	{"apparmor_restrict_unprivileged_userns", "1", "0"},
	{"unprivileged_userns_clone", "0", "1"},
}

// namespacesRefused returns an ErrRefused for an error of clone(2), which reports a limit of namespaces as a full disk.
func namespacesRefused(err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("%w: user namespaces are disabled, or their limit is reached: run `sudo sysctl -w user.max_user_namespaces=15000`", ErrRefused)
	}
	return refused("namespaces", err)
}

// refused returns an ErrRefused for a failed step. AppArmor allows the namespaces, but denies the steps inside them.
func refused(step string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w: user namespaces are restricted (%s: %w): %s", ErrRefused, step, err, permissionRemedy("/proc/sys/kernel"))
	}
	return fmt.Errorf("%w: %s: %w", ErrRefused, step, err)
}

// permissionRemedy says how to allow user namespaces, given the directory of the kernel's settings.
func permissionRemedy(settings string) string {
	const inContainer = "if this is a container, start it with --privileged, or run on its host"
	for _, r := range restrictions {
		value, _ := os.ReadFile(filepath.Join(settings, r.name)) // Only some kernels have the setting.
		if strings.TrimSpace(string(value)) == r.blocking {
			return fmt.Sprintf("run `sudo sysctl -w kernel.%s=%s`; %s", r.name, r.working, inContainer)
		}
	}
	return inContainer
}
