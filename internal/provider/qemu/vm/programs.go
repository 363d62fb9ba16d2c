package vm

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// emulator is QEMU's main program.
const emulator = "qemu-system-x86_64"

// programs lists the required programs. For each program, it gives the locations to search besides
// the PATH, and the packages that provide it.
var programs = map[string]struct {
	others   []string
	packages string
}{
	emulator:   {[]string{"qemu-kvm", "/usr/libexec/qemu-kvm"}, "qemu-system-x86 (Debian) or qemu-kvm (Red Hat)"},
	"qemu-img": {nil, "qemu-utils (Debian) or qemu-img (Red Hat)"},
	"mke2fs":   {[]string{"/usr/sbin/mke2fs", "/sbin/mke2fs"}, "e2fsprogs"},
}

// minVersion is the oldest major version of QEMU that has all the options that a machine uses.
const minVersion = 7

var versionLine = regexp.MustCompile(`version ((\d+)\.[\d.]+)`)

// checked caches the result of the last version check, and identifies the QEMU binary that was
// checked.
var checked struct {
	sync.Mutex
	file os.FileInfo
	err  error
}

// CheckPrograms returns an error if a required program is missing or too old. The error names the
// package to install. The check runs QEMU only if QEMU's binary has changed since the last call.
func CheckPrograms() error {
	for _, name := range []string{emulator, "qemu-img", "mke2fs"} {
		if _, err := findProgram(name); err != nil {
			return err
		}
	}
	path, err := findProgram(emulator)
	if err != nil {
		return err
	}
	file, err := os.Stat(path)
	if err != nil {
		return err
	}
	checked.Lock()
	defer checked.Unlock()
	if checked.file != nil && os.SameFile(checked.file, file) && checked.file.ModTime().Equal(file.ModTime()) {
		return checked.err
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeTime)
	defer cancel()
	output, err := exec.CommandContext(ctx, path, "--version").Output() //nolint:gosec // the program of this package
	if err != nil {
		return fmt.Errorf("%s --version: %w: reinstall %s", path, err, programs[emulator].packages)
	}
	checked.file, checked.err = file, nil
	if match := versionLine.FindSubmatch(output); match != nil {
		if major, err := strconv.Atoi(string(match[2])); err == nil && major < minVersion {
			checked.err = fmt.Errorf("%s has version %s: install QEMU %d or later", path, match[1], minVersion)
		}
	}
	return checked.err
}

func findProgram(name string) (string, error) {
	for _, candidate := range append([]string{name}, programs[name].others...) {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s was not found: install %s", name, programs[name].packages)
}

// run runs one of the required programs. If the program fails, the error contains its output.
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
