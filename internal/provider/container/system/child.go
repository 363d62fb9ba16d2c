//go:build linux

package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
)

// These are the first arguments with which the program executes itself.
const (
	childBoot = "boot"
	childLink = "link"
)

// child returns the command for one of the helper's other processes. The files start at descriptor 3.
func (b *boot) child(role string, files ...*os.File) (*exec.Cmd, error) {
	settings, err := json.Marshal(b)
	return &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{"infra-container", role, string(settings)}, ExtraFiles: files, Stdout: b.Log, Stderr: b.Log,
	}, err
}

// RunChild runs the boot process or the link if the arguments select one, and returns its exit code.
func RunChild(args []string) (code int, isChild bool) {
	if len(args) != 2 || args[0] != childBoot && args[0] != childLink {
		return 0, false
	}
	// When the host shuts down, systemd signals all three processes. Only the helper reacts.
	signal.Notify(make(chan os.Signal, 1), unix.SIGTERM, unix.SIGINT, unix.SIGHUP)
	b := &boot{Config: machine.Config{Log: os.Stderr}}
	err := errors.Join(json.Unmarshal([]byte(args[1]), b), unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC))
	switch {
	case err != nil:
	case args[0] == childBoot:
		err = b.run()
	default:
		err = b.link()
	}
	switch {
	case errors.Is(err, errReboot):
		return exitReboot, true
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		return 1, true
	}
	return 0, true
}

// onThread calls f on a thread that ends afterwards, so that f may change the thread's namespaces, user and cgroups.
func onThread(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		result <- f()
	}()
	return <-result
}

// packages maps the required programs to the packages that provide them.
var packages = map[string]string{
	"crun": "crun", "e2fsck": "e2fsprogs", "resize2fs": "e2fsprogs", "cat": "coreutils", "cp": "coreutils", "install": "coreutils",
	"unshare": "util-linux", "apparmor_parser": "apparmor",
}

func findProgram(name string) (string, error) {
	for _, candidate := range []string{name, "/usr/sbin/" + name, "/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s %w: install the package %s", name, errNotInstalled, packages[name])
}

// run runs one of the required programs. If the program fails, the error contains its output.
func run(ctx context.Context, name string, args ...string) error {
	return runWith(ctx, &unix.SysProcAttr{}, nil, name, args...)
}

// runWith is like run. The files start at descriptor 3.
func runWith(ctx context.Context, attributes *unix.SysProcAttr, files []*os.File, name string, args ...string) error {
	path, err := findProgram(name)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, path, args...) //nolint:gosec // the programs of this package
	attributes.Pdeathsig = unix.SIGKILL
	cmd.SysProcAttr, cmd.ExtraFiles = attributes, files
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %.2000s", name, err, strings.TrimSpace(string(output)))
	}
	return nil
}
