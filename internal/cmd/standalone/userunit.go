package standalone

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	packaging "socialweb.computer/infra-apiserver/artifacts/package"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

const (
	// The Debian package installs packagedUnit, which runs packagedProgram.
	packagedUnit    = "/usr/lib/systemd/user/infra-apiserver.service"
	packagedProgram = "/usr/bin/infra-apiserver"
	// lingerDir contains a file for each user whose services run without a login session.
	lingerDir = "/var/lib/systemd/linger"
	// unitHeader marks a unit that setup and restore may replace.
	unitHeader = "# infra-apiserver standalone wrote this file. Use systemctl --user edit to change the unit.\n"
)

// userUnitName returns the name of the user unit. Each configuration file has its own unit.
func (c *cli) userUnitName() string {
	if c.usesDefaultConfig() {
		return "infra-apiserver"
	}
	sum := sha256.Sum256([]byte(c.absConfig()))
	return fmt.Sprintf("infra-apiserver-%x", sum[:3])
}

// userUnitPath returns the file for a user unit that the package does not provide. It returns "" if
// the user cannot have such a unit.
func (c *cli) userUnitPath() string {
	if c.root || c.home == "" || runtime.GOOS != "linux" {
		return ""
	}
	return filepath.Join(c.home, ".config", "systemd", "user", c.userUnitName()+".service")
}

func (c *cli) hasUserUnit() bool {
	path := c.userUnitPath()
	return path != "" && (exists(path) || c.usesDefaultConfig() && exists(packagedUnit))
}

func (c *cli) hasUnit() bool { return c.absConfig() == systemConfig || c.hasUserUnit() }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// installUserUnit writes a user unit, unless the package's unit fits or the user has written one.
func (c *cli) installUserUnit() error {
	path := c.userUnitPath()
	if path == "" {
		return nil
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	if old, _ := os.ReadFile(path); exists(path) && !strings.HasPrefix(string(old), unitHeader) {
		return nil
	}
	if !exists(path) && program == packagedProgram && c.usesDefaultConfig() && exists(packagedUnit) {
		return nil
	}
	return atomicfile.WritePrivate(path, []byte(userUnit(program, c.absConfig())))
}

// userUnit returns the package's user unit with another program and configuration file.
func userUnit(program, config string) string {
	// systemd expands % in the whole command line, and $ only in the arguments. See systemd.service(5).
	command := strconv.Quote(program) + " standalone --config " + strconv.Quote(strings.ReplaceAll(config, "$", "$$"))
	unit := regexp.MustCompile(`(?m)^AssertPathExists=.*\n`).ReplaceAllString(packaging.UserUnit, "")
	return unitHeader + strings.Replace(unit, packagedProgram+" standalone", strings.ReplaceAll(command, "%", "%%"), 1)
}

// lingerAdvice explains how to keep a user's service running.
const lingerAdvice = "systemd stops a user's service at logout, and hosts end the guests of a service that stays stopped. " +
	"To keep it running, and to start it at boot, run:\n  loginctl enable-linger\n"

// prepareStart installs the user unit if the user requires one. It returns the indented command
// that starts the service, followed by any advice.
func (c *cli) prepareStart() string {
	err := c.installUserUnit()
	text := "  " + c.serviceCommand("enable --now") + "\n"
	switch {
	case err != nil:
		text += fmt.Sprintf("Warning: the systemd user unit was not installed: %v\n", err)
	case c.hasUserUnit():
		text += lingerAdvice + "Without systemd, run the service in the foreground:\n  " + c.command("") + "\n"
	}
	return text
}

// systemctl runs a command of systemctl on the service's unit. It fails if the installation has none.
func (c *cli) systemctl(ctx context.Context, args ...string) error {
	switch {
	case c.absConfig() == systemConfig:
		args = append(args, "infra-apiserver")
	case c.hasUserUnit():
		args = slices.Concat([]string{"--user"}, args, []string{c.userUnitName()})
	default:
		return errors.New("the installation has no systemd unit")
	}
	if out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput(); err != nil { //nolint:gosec // the arguments are fixed words and the name of the unit
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}
