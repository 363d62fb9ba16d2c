//go:build linux

package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

// manager contains the commands of a package manager.
type manager struct {
	program         string
	installed       []string // succeeds if the package named in the next argument is installed
	repair          []string // recovers from an interrupted run; nil if that is not needed
	update, upgrade []string
	install         []string
	version         string // separates a package name from its version; empty if versions are unsupported
}

var managers = []manager{
	{
		program: "apt-get", installed: []string{"sh", "-c", `[ "$(dpkg-query --show --showformat='${db:Status-Status}' "$0")" = installed ]`}, repair: []string{"dpkg", "--configure", "-a"},
		update: []string{"apt-get", "--quiet", "update"}, upgrade: []string{"apt-get", "--quiet", "--assume-yes", "--option=Dpkg::Options::=--force-confold", "dist-upgrade"},
		install: []string{"apt-get", "--quiet", "--assume-yes", "--option=Dpkg::Options::=--force-confold", "install"}, version: "=",
	},
	{
		program: "dnf", installed: []string{"rpm", "--query"}, update: []string{"dnf", "makecache"},
		upgrade: []string{"dnf", "--assumeyes", "upgrade"}, install: []string{"dnf", "--assumeyes", "install"}, version: "-",
	},
	{
		program: "yum", installed: []string{"rpm", "--query"}, update: []string{"yum", "makecache"},
		upgrade: []string{"yum", "--assumeyes", "upgrade"}, install: []string{"yum", "--assumeyes", "install"}, version: "-",
	},
	{
		program: "zypper", installed: []string{"rpm", "--query"}, update: []string{"zypper", "--non-interactive", "refresh"},
		upgrade: []string{"zypper", "--non-interactive", "update"}, install: []string{"zypper", "--non-interactive", "install"}, version: "=",
	},
	{
		program: "apk", installed: []string{"apk", "info", "--installed"}, update: []string{"apk", "update"},
		upgrade: []string{"apk", "upgrade"}, install: []string{"apk", "add"}, version: "=",
	},
	{
		program: "pacman", installed: []string{"pacman", "-Q"}, update: []string{"pacman", "-Sy", "--noconfirm"},
		upgrade: []string{"pacman", "-Su", "--noconfirm"}, install: []string{"pacman", "-S", "--noconfirm", "--needed"},
	},
}

// readOnlyPrograms reports whether /usr is read-only, as in a sandbox that uses its host's
// programs. Packages cannot be installed in that case.
func readOnlyPrograms() bool {
	var usr unix.Statfs_t
	return unix.Statfs("/usr", &usr) == nil && usr.Flags&unix.ST_RDONLY != 0
}

// installPackages installs the missing packages. It is safe to retry.
func (s *Setup) installPackages(ctx context.Context, wanted userdata.Packages, again bool) error {
	for i := range managers {
		if _, err := exec.LookPath(managers[i].program); err == nil {
			return s.installWith(ctx, &managers[i], wanted, again, readOnlyPrograms())
		}
	}
	if len(wanted.Install) == 0 {
		s.logf("packages are unchanged: this guest has no supported package manager")
		return nil
	}
	return errors.New("packages: no supported package manager was found")
}

func (s *Setup) installWith(ctx context.Context, m *manager, wanted userdata.Packages, again, readOnly bool) error {
	loud, quiet := *s, *s
	loud.Env = slices.Concat(s.Env, []string{"DEBIAN_FRONTEND=noninteractive"})
	quiet.Log = io.Discard
	var missing []string
	for _, p := range wanted.Install {
		name := p.Name
		if p.Version != "" {
			if m.version == "" {
				return fmt.Errorf("packages: %s cannot install a specific version of %s", m.program, p.Name)
			}
			name += m.version + p.Version
		}
		if p.Version != "" || quiet.Run(ctx, p.Name, slices.Concat(m.installed, []string{p.Name})...) != nil {
			missing = append(missing, name)
		}
	}
	if readOnly {
		if len(missing) > 0 {
			return fmt.Errorf("packages: cannot install %s: this guest uses its host's programs", strings.Join(missing, ", "))
		}
		s.logf("packages are unchanged: this guest uses its host's programs")
		return nil
	}
	var commands [][]string
	if again && m.repair != nil {
		commands = append(commands, m.repair)
	}
	if wanted.Update || wanted.Upgrade || len(missing) > 0 {
		commands = append(commands, m.update)
	}
	if wanted.Upgrade {
		commands = append(commands, m.upgrade)
	}
	if len(missing) > 0 {
		commands = append(commands, slices.Concat(m.install, missing))
	}
	var errs []error
	for _, command := range commands {
		if err := loud.Run(ctx, "packages: "+strings.Join(command, " "), command...); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
