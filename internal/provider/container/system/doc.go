//go:build linux

// Package system implements infra-container, which boots a cloud image's systemd under crun. It
// consists of three processes:
//
//   - The helper (run.go) owns the disk, the ID range and the cgroups. It starts a boot process, and
//     starts another one when the guest reboots.
//   - The boot process (boot.go) mounts the disk in a private mount namespace, and calls crun. It is the
//     first process of a PID namespace and dies with the helper, so no process or mount outlives the helper.
//   - The link (link.go) runs without privileges. It handles everything that the guest sends: the
//     network, the console and the agent's messages.
//
// In addition to the files of package machine, the guest's directory contains:
//
//	disk.ext4    the root file system, a full copy of the image
//	infra-guest  the agent, which the guest sees in /run/infra-host
//
// The host's kernel mounts the disk, so the guest never gets the block device. The helper follows no
// path inside the disk, and e2fsck and resize2fs read it without privileges.
//
// The runtime is crun, because it has no daemon and leaves the cgroups to the helper. Each guest gets a full copy of
// the image, because Docker falls back to its vfs driver on overlayfs.
package system
