package vm

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/provider/machine/network"
)

// QEMU inherits these file descriptors. The descriptors of the machine's files come after them.
// Because QEMU inherits the directory's lock, the lock is held until both infra-vm and QEMU have
// exited.
const (
	networkFD = 3 + iota
	monitorFD
	consoleFD
	lineFD
	lockFD
)

// mac is the locally administered address of the machine.
const mac = "02:00:00:00:00:02"

// object is a JSON object in QEMU's syntax.
type object = map[string]any

// command collects QEMU's arguments and the files that they refer to. QEMU gets every file as a
// descriptor, because its user has no access to the directories.
type command struct {
	args  []string
	files []*os.File
	user  int
	err   error
}

func (c *command) add(args ...string) { c.args = append(c.args, args...) }

func (c *command) addJSON(option string, value object) {
	data, err := json.Marshal(value)
	c.err = errors.Join(c.err, err)
	c.add(option, string(data))
}

// share grants QEMU's user access to a file, and returns the path at which QEMU opens it.
func (c *command) share(path string, writable bool) string {
	f, err := os.Open(path)
	if err == nil {
		c.files = append(c.files, f)
		err = grant(f, c.user, writable)
	}
	c.err = errors.Join(c.err, err)
	return fmt.Sprint("/proc/self/fd/", lockFD+len(c.files))
}

// block returns the description of a block device that a file contains.
func (c *command) block(format, path string, writable bool) object {
	return object{"driver": format, "read-only": !writable, "file": object{"driver": "file", "filename": c.share(path, writable)}}
}

// overlay returns the QEMU options for the disk of a cloud image. The options include the path of
// the base image. The disk's header also contains that path, but the header is untrusted because
// QEMU can overwrite it.
func (c *command) overlay(dir string) object {
	disk := c.block("qcow2", filepath.Join(dir, overlayDisk), true)
	disk["backing"] = c.block("qcow2", filepath.Join(dir, baseLink), false)
	return disk
}

// addDisk attaches a disk, subject to the limits. A machine without a kernel boots from the first disk.
func (c *command) addDisk(name string, block object) {
	c.addJSON("-blockdev", object{
		"node-name": name, "driver": "throttle", "throttle-group": "limits", "discard": "unmap", "read-only": block["read-only"], "file": block,
	})
	c.add("-device", "virtio-blk-pci,serial="+name+",drive="+name)
}

func (c *command) close() {
	for _, f := range c.files {
		_ = f.Close() // nothing was written
	}
}

// CPUModel returns the default CPU model for the given QEMU accelerator. The model hides the
// virtualization extensions, because they would let the tenant reach complex code in the host's
// kernel.
func CPUModel(accelerator string) string {
	model := nestingCPUModel(accelerator) + ",vmx=off,svm=off"
	if accelerator == Emulation {
		// Without the svm flag, an emulated CPU has fewer CPUID leaves, which makes some versions
		// of glibc abort.
		model += ",min-xlevel=0x8000000a"
	}
	return model
}

// nestingCPUModel returns the CPU model that includes the virtualization extensions. For an
// emulated CPU, it disables the flags for fast string instructions. Linux would use those
// instructions to copy memory, which is slow because QEMU emulates them one byte at a time.
func nestingCPUModel(accelerator string) string {
	if accelerator == Emulation {
		return "max,erms=off,fsrm=off"
	}
	return "max"
}

// platformArguments returns the arguments that real machines share with the probe's machine.
func platformArguments(config *Config) []string {
	accelerator := config.Accelerator
	if accelerator == Emulation {
		accelerator += ",tb-size=256" // the default cache of 1 GiB exceeds the memory limit
	}
	cpu := CPUModel(config.Accelerator)
	if config.NestedVirtualization {
		cpu = nestingCPUModel(config.Accelerator)
	}
	return []string{
		"-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", "-machine", "q35", "-accel", accelerator, "-cpu", cpu,
		"-sandbox", "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny",
	}
}

// command returns the command line of QEMU. QEMU exits when the machine reboots, and the provider
// then restarts the machine as it does after a crash.
func (m *Machine) command(config *Config) *command {
	c := &command{user: config.User}
	path := func(name string) string { return filepath.Join(config.Dir, name) }
	c.add(platformArguments(config)...)
	c.add(
		"-name", m.Name, "-smp", fmt.Sprint(m.CPUs), "-m", fmt.Sprint(m.Memory>>20),
		"-chardev", fmt.Sprintf("socket,id=monitor,fd=%d", monitorFD), "-qmp", "chardev:monitor",
		"-chardev", fmt.Sprintf("socket,id=console,fd=%d", consoleFD), "-serial", "chardev:console",
		"-chardev", fmt.Sprintf("socket,id=line,fd=%d", lineFD), "-device", "virtio-serial-pci", "-device", "virtserialport,chardev=line,name="+guest.MachineLine,
		"-netdev", fmt.Sprintf("socket,id=network,fd=%d", networkFD),
		"-device", fmt.Sprintf("virtio-net-pci,netdev=network,romfile=,mac=%s,host_mtu=%d", mac, network.MTU(config.Limits.Bandwidth)),
		"-device", "virtio-rng-pci",
	)
	c.addJSON("-object", object{
		"qom-type": "throttle-group", "id": "limits",
		"limits": object{"bps-total": config.Limits.DiskBandwidth, "iops-total": config.Limits.DiskOperations},
	})
	if m.Image == "" {
		c.add("-kernel", c.share(path(kernel), false), "-initrd", c.share(path(initrd), false), "-append", "console=ttyS0 panic=-1 quiet")
		c.addDisk("disk", c.block("raw", path(rawDisk), true))
		return c
	}
	c.addDisk("disk", c.overlay(config.Dir))
	c.addDisk("seed", c.block("raw", path(seedDisk), false))
	// GRUB hangs without a display adapter. The adapter has a fixed PCI address, so that the names
	// of the other devices do not change. With graphics=off, the BIOS also writes to the console.
	c.add("-device", "VGA,addr=0x10", "-machine", "graphics=off")
	if exists(path(firmwareVars)) {
		c.addFlash("pflash0", path(firmwareCode), false)
		c.addFlash("pflash1", path(firmwareVars), true)
	}
	return c
}

func (c *command) addFlash(name, path string, writable bool) {
	block := c.block("raw", path, writable)
	block["node-name"] = name
	c.addJSON("-blockdev", block)
	c.add("-machine", name+"="+name)
}
