//go:build linux

package system

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
)

const (
	cgroupRoot = "/sys/fs/cgroup"
	// parentGroup contains the cgroups of all guests. It is outside the helper's systemd scope, because
	// systemd stops a scope by sending SIGTERM and SIGCONT to every process in it. That would prevent an
	// orderly shutdown, and would continue the processes of a fenced guest.
	parentGroup = "infra-container"
)

// controllers are the cgroup controllers that enforce a guest's limits.
var controllers = []string{"cpu", "memory", "pids"}

// groups contains the directories of a guest's cgroups.
type groups struct {
	// Unified is the cgroup v2 directory, which the guest sees as its root.
	Unified string
	// Legacy maps each controller that the host has mounted as cgroup v1 to the guest's directory.
	Legacy map[string]string
}

// createGroups creates the cgroups of the guest whose root has the given ID, and writes its limits.
func createGroups(root int, spec *machine.Spec) (*groups, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	// A helper that was killed leaves its groups behind. They can be frozen, and cannot be removed until their last
	// process has exited, so each boot has a new name.
	g, err := locateGroups(cgroupRoot, string(own), strconv.Itoa(root)+"-"+rand.Text()[:8])
	if err != nil {
		return nil, err
	}
	g.remove()
	for _, dir := range g.all() {
		if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // the standard mode
			return nil, fmt.Errorf("cannot create a cgroup: mount %s read-write (%w)", cgroupRoot, err)
		}
	}
	parent := filepath.Dir(g.Unified)
	for _, name := range slices.Concat(controllers, []string{"cpuset", "io"}) { // Docker can use the last two.
		for _, dir := range []string{filepath.Dir(parent), parent} {
			err := os.WriteFile(dir+"/cgroup.subtree_control", []byte("+"+name), 0)
			if err != nil && g.Legacy[name] == "" && slices.Contains(controllers, name) {
				return nil, fmt.Errorf("cannot enable the cgroup controller %s: %w", name, err)
			}
		}
	}
	errs := []error{g.limit(spec, hasSwap()), g.limitAll(), g.limitMemoryOfAll(), restrictDevices(g.Unified), os.Chmod(g.Unified, 0o755)} //nolint:gosec // the standard mode, whatever the umask is
	for _, name := range []string{".", "cgroup.procs", "cgroup.threads", "cgroup.subtree_control"} {
		errs = append(errs, os.Chown(filepath.Join(g.Unified, name), root, root))
	}
	return g, errors.Join(errs...)
}

// locateGroups returns the groups with the given name. The argument own is the content of /proc/self/cgroup.
// Groups of cgroup v1 are below those of this process.
func locateGroups(root, own, name string) (*groups, error) {
	unified := root
	available, err := os.ReadFile(unified + "/cgroup.controllers")
	if err != nil {
		unified += "/unified"
		if available, err = os.ReadFile(unified + "/cgroup.controllers"); err != nil {
			return nil, errors.New("cgroup v2 is not mounted: add systemd.unified_cgroup_hierarchy=1 to the kernel's command line, and reboot")
		}
	}
	g := &groups{Unified: filepath.Join(unified, parentGroup, name), Legacy: map[string]string{}}
	for line := range strings.Lines(own) {
		if fields := strings.SplitN(strings.TrimSpace(line), ":", 3); len(fields) == 3 {
			for controller := range strings.SplitSeq(fields[1], ",") {
				if slices.Contains(controllers, controller) {
					g.Legacy[controller] = filepath.Join(root, controller, fields[2], parentGroup, name)
				}
			}
		}
	}
	for _, controller := range controllers {
		if g.Legacy[controller] == "" && !slices.Contains(strings.Fields(string(available)), controller) {
			return nil, fmt.Errorf("the kernel lacks the cgroup controller %s, so it cannot limit guests: add cgroup_enable=%[1]s to its command line "+
				"(on a Raspberry Pi, in /boot/firmware/cmdline.txt), and reboot", controller)
		}
	}
	return g, nil
}

func (g *groups) all() []string { return append(slices.Collect(maps.Values(g.Legacy)), g.Unified) }

// maxProcesses returns the limit of a guest's processes and threads. Up to 2 GiB, it equals the limit that
// Linux chooses for a machine with that much memory.
func maxProcesses(memory int64) int64 { return min(max(memory>>17, 1024), 16384) }

// limit writes the limits. The host's root owns these files, so the guest can only read them.
func (g *groups) limit(spec *machine.Spec, hasSwap bool) error {
	const period = 100_000 // the kernel's default, in microseconds
	quota := int64(spec.CPUs) * period
	for _, l := range []struct {
		controller, file, legacyFile string
		value, legacyValue           int64
		required                     bool
	}{
		{"cpu", "cpu.max", "cpu.cfs_quota_us", quota, quota, true},
		{"memory", "memory.max", "memory.limit_in_bytes", spec.Memory, spec.Memory, true},
		{"memory", "memory.swap.max", "memory.memsw.limit_in_bytes", 0, spec.Memory, hasSwap},
		{"pids", "pids.max", "pids.max", maxProcesses(spec.Memory), maxProcesses(spec.Memory), true},
		{"", "cgroup.max.descendants", "", 4096, 0, true},
	} {
		path, value := filepath.Join(g.Unified, l.file), l.value
		if dir := g.Legacy[l.controller]; dir != "" {
			path, value = filepath.Join(dir, l.legacyFile), l.legacyValue
		}
		if err := os.WriteFile(path, []byte(strconv.FormatInt(value, 10)), 0); err != nil && l.required {
			return fmt.Errorf("cannot limit the guest: use a kernel that supports %s (%w)", filepath.Base(path), err)
		}
	}
	return nil
}

// hasSwap reports whether the host may have swap space.
func hasSwap() bool {
	var info unix.Sysinfo_t
	return unix.Sysinfo(&info) != nil || info.Totalswap > 0
}

// limitAll limits all guests together to half of the host's processes and threads.
func (g *groups) limitAll() error {
	available := int64(math.MaxInt64)
	for _, setting := range []string{"pid_max", "threads-max"} {
		text, err := os.ReadFile("/proc/sys/kernel/" + setting)
		if err != nil {
			return err
		}
		n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		if err != nil {
			return err
		}
		available = min(available, n)
	}
	return os.WriteFile(filepath.Dir(g.of("pids"))+"/pids.max", []byte(strconv.FormatInt(available/2, 10)), 0)
}

// limitMemoryOfAll keeps memory for the host. If the guests together run out, the kernel then kills one of their processes.
func (g *groups) limitMemoryOfAll() error {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return err
	}
	file, limit := "/memory.max", freespace.MemoryForGuests(int64(info.Totalram)*int64(info.Unit))
	if g.Legacy["memory"] != "" {
		file = "/memory.limit_in_bytes"
	}
	err := os.WriteFile(filepath.Dir(g.of("memory"))+file, []byte(strconv.FormatInt(limit, 10)), 0)
	if errors.Is(err, unix.EBUSY) { // The guests of an earlier release use more. The next start tries again.
		return nil
	}
	return err
}

// of returns the guest's directory for a controller.
func (g *groups) of(controller string) string { return cmp.Or(g.Legacy[controller], g.Unified) }

// memoryEvents returns the file that counts the guest's kills for lack of memory. A guest cannot see cgroup v1.
func (g *groups) memoryEvents() string {
	if dir := g.Legacy["memory"]; dir != "" {
		return dir + "/memory.oom_control"
	}
	return g.Unified + "/memory.events"
}

// joinLegacy moves the calling thread to the groups of cgroup v1.
func (g *groups) joinLegacy() error {
	for _, dir := range g.Legacy {
		if err := os.WriteFile(dir+"/tasks", []byte("0"), 0); err != nil {
			return err
		}
	}
	return nil
}

func (g *groups) freeze(frozen bool) error {
	value := "0"
	if frozen {
		value = "1"
	}
	return os.WriteFile(g.Unified+"/cgroup.freeze", []byte(value), 0)
}

// dirtyBytesOfAll returns how much of all guests' cached data has not reached the host's disk.
func (g *groups) dirtyBytesOfAll() (total int64) {
	stat, _ := os.ReadFile(filepath.Dir(g.of("memory")) + "/memory.stat") // the floor still applies
	for line := range strings.Lines(string(stat)) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), " "); key {
		case "file_dirty", "file_writeback", "total_dirty", "total_writeback":
			n, _ := strconv.ParseInt(value, 10, 64) // the kernel writes a number
			total += n
		}
	}
	return total
}

// remove deletes all groups of the guest's ID range, including those that the guest has created. It leaves groups
// that contain a process.
func (g *groups) remove() {
	rangeOf := func(name string) string { return strings.Split(name, "-")[0] }
	for _, dir := range g.all() {
		parent, err := os.OpenRoot(filepath.Dir(dir))
		if err != nil {
			continue
		}
		entries, _ := fs.ReadDir(parent.FS(), ".") // the next guest with this ID range tries again
		for _, e := range entries {
			if rangeOf(e.Name()) == rangeOf(filepath.Base(dir)) {
				removeGroup(parent, e.Name())
			}
		}
		_ = parent.Close() // only read
	}
}

// removeGroup uses relative names, because a guest can nest groups until their path is too long.
func removeGroup(parent *os.Root, name string) {
	dir, err := parent.OpenRoot(name)
	if err != nil {
		return
	}
	defer dir.Close()                       //nolint:errcheck // only read
	entries, _ := fs.ReadDir(dir.FS(), ".") // Remove then fails
	for _, e := range entries {
		if e.IsDir() {
			removeGroup(dir, e.Name())
		}
	}
	_ = parent.Remove(name) // The next guest with this ID range tries again.
}
