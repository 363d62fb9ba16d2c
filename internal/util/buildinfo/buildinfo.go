// Package buildinfo reports the version of the running binary.
package buildinfo

import "runtime/debug"

// version is set by the linker (see the Makefile): a tag, or a commit.
var version string

// Version that was built. By `go install` it is the module's.
func Version() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return info.Main.Version
	}
	return "(devel)"
}
