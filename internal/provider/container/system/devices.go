//go:build linux

package system

import (
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// anyMinor stands for all minor numbers.
const anyMinor = -1

// allowedDevices are the character devices that a guest can open. The disk is mounted without nodev, because the
// guest could not clear that flag, and Docker must do so to mount its init. Only this list therefore keeps the
// device files of an image from working.
var allowedDevices = []struct{ major, minor int32 }{
	{1, 3}, {1, 5}, {1, 7}, {1, 8}, {1, 9}, // null, zero, full, random and urandom
	{5, 0}, {5, 2}, {136, anyMinor}, // tty, ptmx and pts
	{10, 200}, // net/tun
}

// instruction is struct bpf_insn on a little-endian machine. The low four bits of registers are the destination.
type instruction struct {
	operation, registers uint8
	offset               int16
	value                int32
}

// deviceFilter returns an eBPF program that takes a struct bpf_cgroup_dev_ctx, and returns 1 for allowedDevices.
func deviceFilter() []instruction {
	const result, argument, kind, major, minor = 0, 1, 2, 3, 4 // the registers
	load := func(register uint8, offset int16) instruction {
		return instruction{unix.BPF_LDX | unix.BPF_MEM | unix.BPF_W, argument<<4 | register, offset, 0}
	}
	skipUnless := func(register uint8, value int32, instructions int16) instruction {
		return instruction{unix.BPF_JMP | unix.BPF_JNE | unix.BPF_K, register, instructions, value}
	}
	verdict := func(value int32) []instruction {
		return []instruction{{unix.BPF_ALU64 | unix.BPF_MOV | unix.BPF_K, result, 0, value}, {unix.BPF_JMP | unix.BPF_EXIT, 0, 0, 0}}
	}
	withoutAccessMode := instruction{unix.BPF_ALU64 | unix.BPF_AND | unix.BPF_K, kind, 0, 0xffff}
	program := []instruction{load(kind, 0), withoutAccessMode, load(major, 4), load(minor, 8)}
	for _, device := range allowedDevices {
		block := verdict(1)
		require := func(register uint8, value int32) {
			block = append([]instruction{skipUnless(register, value, int16(len(block)))}, block...)
		}
		if device.minor != anyMinor {
			require(minor, device.minor)
		}
		require(major, device.major)
		require(kind, unix.BPF_DEVCG_DEV_CHAR)
		program = append(program, block...)
	}
	return append(program, verdict(0)...)
}

// restrictDevices attaches deviceFilter to a directory of cgroup v2. The filter lasts as long as that directory.
func restrictDevices(dir string) error {
	const remedy = "cannot restrict the guest's devices: use a kernel with CONFIG_CGROUP_BPF (%w)"
	group, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer group.Close() //nolint:errcheck // nothing was written
	program, license := deviceFilter(), []byte("Apache-2.0\x00")
	// The two structs are the members of union bpf_attr for their commands.
	fd, err := bpf(unix.BPF_PROG_LOAD, &struct {
		kind, length     uint32
		program, license unsafe.Pointer
	}{unix.BPF_PROG_TYPE_CGROUP_DEVICE, uint32(len(program)), unsafe.Pointer(&program[0]), unsafe.Pointer(&license[0])}) //nolint:gosec // see bpf(2)
	if err != nil {
		return fmt.Errorf(remedy, err)
	}
	defer unix.Close(fd) //nolint:errcheck // the cgroup has its own reference
	_, err = bpf(unix.BPF_PROG_ATTACH, &struct{ group, program, kind, flags uint32 }{
		uint32(group.Fd()), uint32(fd), unix.BPF_CGROUP_DEVICE, unix.BPF_F_ALLOW_MULTI,
	})
	if err != nil {
		return fmt.Errorf(remedy, err)
	}
	return nil
}

func bpf[T any](command uintptr, attributes *T) (int, error) {
	result, _, errno := unix.Syscall(unix.SYS_BPF, command, uintptr(unsafe.Pointer(attributes)), unsafe.Sizeof(*attributes)) //nolint:gosec // see bpf(2)
	if errno != 0 {
		return 0, errno
	}
	return int(result), nil
}
