// Package mounts finds the mounts that a backup and a fence must not enter.
package mounts

import (
	"maps"
	"os"
	"slices"
	"strings"
)

// Kind is the reason why a mount is left out.
type Kind string

// These are the kinds.
const (
	// Virtual is a file system that shows the kernel's state instead of stored files.
	Virtual Kind = "virtual"
	// FUSE is a file system that a process serves. Any access hangs while that process is stopped.
	FUSE Kind = "FUSE"
	// Overlay is a view of other directories, such as the root directory of a container.
	Overlay Kind = "overlay"
)

var virtual = []string{
	"proc", "sysfs", "devpts", "devtmpfs", "cgroup", "cgroup2", "debugfs", "tracefs", "securityfs", "bpf", "mqueue", "nsfs", "binfmt_misc", "fusectl", "rpc_pipefs",
}

// Excluded maps the mount points that are left out to their kinds.
type Excluded map[string]Kind

// Read returns the excluded mounts for the given declared paths. It accesses no mount.
func Read(paths []string) (Excluded, error) {
	table, err := os.ReadFile("/proc/self/mountinfo")
	return parse(string(table), paths), err
}

// Covers reports whether path is an excluded mount point, or is below one.
func (e Excluded) Covers(path string) bool {
	for point := range e {
		if within(path, point) {
			return true
		}
	}
	return false
}

func within(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// parse reads the format of proc_pid_mountinfo(5).
func parse(table string, paths []string) Excluded {
	type mount struct{ device, point, fileSystem string }
	var all []mount
	var rootDevice string
	for line := range strings.Lines(table) {
		head, tail, _ := strings.Cut(line, " - ")
		fileSystem, _, _ := strings.Cut(tail, " ")
		switch f := strings.Split(head, " "); {
		case len(f) < 5:
		case f[4] == "/":
			rootDevice = f[2]
		default:
			all = append(all, mount{f[2], unescape.Replace(f[4]), fileSystem})
		}
	}
	excluded := Excluded{}
	for _, m := range all {
		maps.DeleteFunc(excluded, func(point string, _ Kind) bool { return within(point, m.point) }) // this mount hides them
		switch {
		case m.device == rootDevice: // the host provides the guest's own disk, whatever its type
		case slices.Contains(virtual, m.fileSystem):
			excluded[m.point] = Virtual
		case m.fileSystem == "fuse" || m.fileSystem == "fuseblk" || strings.HasPrefix(m.fileSystem, "fuse."):
			excluded[m.point] = FUSE
		case m.fileSystem == "overlay" && slices.ContainsFunc(paths, func(p string) bool { return m.point != p && within(m.point, p) }):
			excluded[m.point] = Overlay
		}
	}
	return excluded
}
