package vm

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
)

// emulator is QEMU's main program.
const emulator = "qemu-system-x86_64"

// programs lists the required programs, their locations outside the PATH and their packages.
var programs = map[string]struct {
	others   []string
	packages string
}{
	emulator:   {[]string{"qemu-kvm", "/usr/libexec/qemu-kvm"}, "qemu-system-x86 (Debian) or qemu-kvm (Red Hat)"},
	"qemu-img": {nil, "qemu-utils (Debian) or qemu-img (Red Hat)"},
	"mke2fs":   {[]string{"/usr/sbin/mke2fs", "/sbin/mke2fs"}, "e2fsprogs"},
}

// CheckPrograms returns an error that names the package to install if a required program is missing.
func CheckPrograms() error {
	for _, name := range []string{emulator, "qemu-img", "mke2fs"} {
		if _, err := findProgram(name); err != nil {
			return err
		}
	}
	return nil
}

func findProgram(name string) (string, error) {
	for _, candidate := range append([]string{name}, programs[name].others...) {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s was not found: install %s", name, programs[name].packages)
}

// run runs one of the programs. An error contains its output.
func run(ctx context.Context, name string, args ...string) error {
	path, err := findProgram(name)
	if err != nil {
		return err
	}
	output, err := exec.CommandContext(ctx, path, args...).CombinedOutput() //nolint:gosec // the programs of this package
	if err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, strings.TrimSpace(string(output)))
	}
	return nil
}
