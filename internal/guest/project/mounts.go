package project

import "slices"

// SystemMounts could be declared as data, but every guest fills them itself.
var SystemMounts = []string{
	"/etc/localtime", "/etc/timezone", "/etc/os-release", "/etc/lsb-release", "/etc/ssl/certs", "/etc/ca-certificates", "/etc/docker", "/etc/mtab",
	"/tmp", "/var/cache", "/var/log", "/var/lib/containerd", "/var/lib/dbus", "/var/lib/docker",
}

// IsSystemMount reports whether a path is in one of SystemMounts.
func IsSystemMount(path string) bool {
	return slices.ContainsFunc(SystemMounts, func(dir string) bool { return Within(path, dir) })
}
