// Package buildinfo reports the version of the running binary.
package buildinfo

import "runtime/debug"

// version is a tag or a commit. The Makefile sets it through the linker.
var version string

// Version returns the version of this build. A binary from `go install` reports its module version.
func Version() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return info.Main.Version
	}
	return "(devel)"
}
