//go:build linux

package prepare

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/setup"
)

const (
	unitDir = "/etc/systemd/system"
	// A drop-in with a false condition holds a unit. Unlike a mask, it also works for a unit file in
	// unitDir, and does not fail the units that depend on it.
	holdFile = "zz-infra-prepare.conf"
	holdText = "# infra-guest removes this file when the guest has received its data.\n[Unit]\nConditionPathExists=!/\n"
)

var (
	// runnable matches the units that run programs, or that start such units.
	runnable = regexp.MustCompile(`\.(service|socket|timer|path|scope)$`)
	// essential matches the units that keep a guest reachable. A login or an upgrade can start them.
	essential = regexp.MustCompile(`^(systemd-|infra-guest|cloud-(init|config|final)|NetworkManager|wicked|session-\w+\.scope|` +
		`(dbus|dbus-broker|polkit|ssh|sshd|getty|serial-getty|user|user-runtime-dir|network|dhcpcd|firewalld)[.@])`)
)

// units describes the units that a preparation may stop.
type units struct {
	// Started contains the units that are not inactive, by name.
	Started map[string]unit `json:"started"`
	// Enabled lists the units that the next boot starts.
	Enabled []string `json:"enabled"`
	// active lists the units that have finished starting, and that can start again after they stop.
	active []string
}

type unit struct {
	// Invocation changes at each start.
	Invocation string `json:"invocation"`
	// Transient is true for a unit that no longer exists after it stops.
	Transient bool `json:"transient,omitempty"`
}

func readUnits(ctx context.Context, capture func(context.Context, string, ...string) ([]byte, error)) (*units, error) {
	list, err := capture(ctx, "systemctl", "list-units", "--plain", "--full", "--no-legend")
	if err != nil {
		return nil, err
	}
	var names []string
	for line := range strings.Lines(string(list)) {
		name, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		names = append(names, name)
	}
	enabled := enabledUnits()
	names = slices.DeleteFunc(append(names, enabled...), func(name string) bool {
		return !runnable.MatchString(name) || essential.MatchString(name) || strings.Contains(name, "@.")
	})
	slices.Sort(names)
	show := []string{"show", "--property=Id,ActiveState,InvocationID,DefaultDependencies,RefuseManualStop,Transient", "--"}
	properties, err := capture(ctx, "systemctl", append(show, slices.Compact(names)...)...)
	if err != nil {
		return nil, err
	}
	return parseUnits(string(properties), enabled), nil
}

// enabledUnits returns the units that have been linked to another unit, as `systemctl enable` does.
func enabledUnits() (names []string) {
	for _, kind := range []string{"wants", "requires", "upholds"} {
		links, _ := filepath.Glob(unitDir + "/*." + kind + "/*") // the pattern is valid
		for _, link := range links {
			names = append(names, filepath.Base(link))
		}
	}
	return names
}

// parseUnits reads the output of `systemctl show`. It leaves out the units of the early boot, which set
// up disks, firewalls and the network.
func parseUnits(output string, enabled []string) *units {
	u := &units{Started: map[string]unit{}}
	for block := range strings.SplitSeq(output, "\n\n") {
		p := map[string]string{}
		for line := range strings.SplitSeq(block, "\n") {
			key, value, _ := strings.Cut(line, "=")
			p[key] = value
		}
		name, transient := p["Id"], p["Transient"] == "yes"
		early := p["DefaultDependencies"] != "yes" && !transient
		if early || name == "init.scope" || p["RefuseManualStop"] == "yes" {
			continue
		}
		if p["ActiveState"] != "inactive" {
			u.Started[name] = unit{Invocation: p["InvocationID"], Transient: transient}
		}
		if p["ActiveState"] == "active" && !transient {
			u.active = append(u.active, name)
		}
		if slices.Contains(enabled, name) {
			u.Enabled = append(u.Enabled, name)
		}
	}
	return u
}

// startedSince returns the units that the script has started or restarted. The units of the image differ
// from those before this run if a reboot has interrupted an earlier run.
func (u *units) startedSince(image, before *units) (lasting, transient []string) {
	for _, name := range slices.Sorted(maps.Keys(u.Started)) {
		switch _, inImage := image.Started[name]; {
		case inImage && u.Started[name] == before.Started[name]:
		case u.Started[name].Transient:
			transient = append(transient, name)
		default:
			lasting = append(lasting, name)
		}
	}
	return lasting, transient
}

// holdUnits stops the units that the script has started, and returns those that can start again. Until
// releaseUnits is called, neither they nor the units that the script has enabled can start.
func holdUnits(ctx context.Context, s *setup.Setup, image, before *units) ([]string, error) {
	now, err := readUnits(ctx, s.Processes.Capture)
	if err != nil {
		return nil, err
	}
	started, _ := now.startedSince(image, before)
	enabled := slices.DeleteFunc(now.Enabled, func(name string) bool { return slices.Contains(image.Enabled, name) })
	for _, name := range slices.Concat(started, enabled) {
		dir := filepath.Join(unitDir, name+".d")
		if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // every user can read units
			return started, err
		}
		if err := os.WriteFile(filepath.Join(dir, holdFile), []byte(holdText), 0o644); err != nil { //nolint:gosec // as above
			return started, err
		}
	}
	if err := reload(ctx, s); err != nil {
		return started, err
	}
	if err := changeUnits(ctx, s, "stop", started); err != nil {
		return started, err
	}
	// A container can outlive its daemon, and a timer or a socket may have started a service meanwhile.
	if now, err = readUnits(ctx, s.Processes.Capture); err != nil {
		return started, err
	}
	return started, changeUnits(ctx, s, "stop", slices.Concat(now.startedSince(image, before)))
}

// releaseUnits lets the held units start. The reload also applies the restored configuration to generated units.
func releaseUnits(ctx context.Context, s *setup.Setup) error {
	files, _ := filepath.Glob(unitDir + "/*.d/" + holdFile) // the pattern is valid
	for _, file := range files {
		if err := os.Remove(file); err != nil {
			return err
		}
		_ = os.Remove(filepath.Dir(file)) // fails if the unit has other drop-ins
	}
	return reload(ctx, s)
}

func reload(ctx context.Context, s *setup.Setup) error {
	return s.Run(ctx, "systemctl daemon-reload", "systemctl", "daemon-reload")
}

// changeUnits starts or stops units, and waits for them.
func changeUnits(ctx context.Context, s *setup.Setup, verb string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	names = servicesLast(names)
	fmt.Fprintf(s.Log, "infra-guest: systemctl %s %s\n", verb, strings.Join(names, " "))
	return s.Run(ctx, "systemctl "+verb, append([]string{"systemctl", verb, "--"}, names...)...)
}

// servicesLast orders units for systemctl, which submits one job at a time. A socket cannot start after its
// service, and a timer or a socket would start a stopped service again.
func servicesLast(names []string) []string {
	var sockets, triggers, services []string
	for _, name := range names {
		switch filepath.Ext(name) {
		case ".socket":
			sockets = append(sockets, name)
		case ".service":
			services = append(services, name)
		default:
			triggers = append(triggers, name)
		}
	}
	return slices.Concat(sockets, triggers, services)
}

// shuttingDown reports whether systemd is shutting the guest down.
func shuttingDown(ctx context.Context, s *setup.Setup) bool {
	state, _ := s.Processes.Capture(ctx, "systemctl", "show", "--property=SystemState") // fails without systemd
	return strings.TrimSpace(string(state)) == "SystemState=stopping"
}
