package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// These are the QEMU accelerators that can run a machine.
const (
	KVM       = "kvm"
	Emulation = "tcg"
)

// probeTime is the timeout for the probe machine, which exits after its first instructions.
const probeTime = 20 * time.Second

// probe is a boot sector: mov al, 42; out 0xf4, al; hlt. A write to that port makes QEMU exit with a code that is
// derived from the written value.
var probe = append([]byte{0xb0, 42, 0xe6, 0xf4, 0xf4}, append(make([]byte, 505), 0x55, 0xaa)...)

// Accelerator boots a test machine to choose between KVM and Emulation. It returns KVM if the
// machine boots with KVM and is not much slower than with emulation. It returns an error if QEMU
// does not work at all.
//
// The test is necessary because /dev/kvm can exist but be unusable inside another hypervisor. The
// test machine runs as the given user, where 0 means the current user.
func Accelerator(ctx context.Context, user int) (string, error) {
	disk, err := os.CreateTemp("", "infra-vm-")
	if err != nil {
		return "", err
	}
	defer disk.Close() //nolint:errcheck // a temporary file
	_, err = disk.Write(probe)
	// The BIOS cannot read a disk that is smaller than one cylinder.
	if err := errors.Join(err, disk.Truncate(1<<20), grant(disk, user, false), os.Remove(disk.Name())); err != nil {
		return "", err
	}
	begun := time.Now()
	if err := boots(ctx, probeTime, Emulation, disk, user); err != nil {
		return "", err
	}
	if boots(ctx, 3*time.Since(begun)+time.Second, KVM, disk, user) == nil {
		return KVM, nil
	}
	return Emulation, ctx.Err()
}

func boots(ctx context.Context, within time.Duration, accelerator string, disk *os.File, user int) error {
	program, err := findProgram(emulator)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	//nolint:gosec // the program of this package
	cmd := exec.CommandContext(ctx, program, "-nodefaults", "-no-user-config", "-display", "none", "-machine", "q35,accel="+accelerator, "-m", "16",
		"-drive", "format=raw,if=virtio,readonly=on,file=/proc/self/fd/3", "-device", "isa-debug-exit,iobase=0xf4,iosize=1")
	cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{disk}, &syscall.SysProcAttr{Credential: credential(user)}
	cmd.Dir, cmd.Env = "/", []string{"PATH=" + os.Getenv("PATH")}
	output, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == 42<<1|1 {
		return nil
	}
	return fmt.Errorf("%s with accel=%s failed to boot: %w: %s", program, accelerator, err, output)
}
