package vm

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// What QEMU gets from this process: sockets, and the lock of the directory, which is held
// until both have ended.
const (
	networkFD = 3 + iota
	monitorFD
	consoleFD
	lineFD
	lockFD
)

// mac of the machine: locally administered.
const mac = "02:00:00:00:00:02"

// arguments of QEMU. A machine that reboots ends and is started again by whoever runs it, as
// one that has crashed is. Paths are in JSON: a comma in one would end it elsewhere.
func (m *Machine) arguments(dir, accelerator string) ([]string, error) {
	args := []string{
		"-name", m.Name, "-nodefaults", "-no-user-config", "-display", "none", "-no-reboot",
		"-machine", "q35,accel=" + accelerator, "-cpu", "max", "-smp", fmt.Sprint(m.CPUs), "-m", fmt.Sprint(m.Memory >> 20),
		"-sandbox", "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny",
		"-chardev", fmt.Sprintf("socket,id=monitor,fd=%d", monitorFD), "-mon", "chardev=monitor,mode=control",
		"-chardev", fmt.Sprintf("socket,id=console,fd=%d", consoleFD), "-serial", "chardev:console",
		"-chardev", fmt.Sprintf("socket,id=line,fd=%d", lineFD), "-device", "virtio-serial-pci", "-device", "virtserialport,chardev=line,name=" + guest.MachineLine,
		"-netdev", fmt.Sprintf("socket,id=network,fd=%d", networkFD), "-device", "virtio-net-pci,netdev=network,romfile=,mac=" + mac,
		"-device", "virtio-rng-pci",
	}
	file := func(name string) map[string]any {
		return map[string]any{"driver": "file", "filename": filepath.Join(dir, name)}
	}
	if m.Image == "" {
		args = append(args, "-kernel", m.Kernel, "-initrd", filepath.Join(dir, initrd), "-append", "console=ttyS0 panic=-1 quiet")
		err := device(&args, "disk", map[string]any{"driver": "raw", "discard": "unmap", "file": file(rawDisk)})
		return args, err
	}
	// GRUB hangs without a display adapter. Its fixed address keeps the names of the other devices.
	args = append(args, "-device", "VGA,addr=0x10")
	err := errors.Join(
		device(&args, "disk", map[string]any{"driver": "qcow2", "discard": "unmap", "file": file(overlayDisk)}),
		device(&args, "seed", map[string]any{
			"driver": "raw", "read-only": true, "file": map[string]any{"driver": "vvfat", "dir": filepath.Join(dir, cloudSeed), "label": "cidata"},
		}))
	return args, err
}

// device adds a disk. A machine without a kernel starts from the first.
func device(args *[]string, name string, block map[string]any) error {
	block["node-name"] = name
	data, err := json.Marshal(block)
	*args = append(*args, "-blockdev", string(data), "-device", "virtio-blk-pci,serial="+name+",drive="+name)
	return err
}
