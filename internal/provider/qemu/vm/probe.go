package vm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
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

// kvmAttempts is the number of slow boots after which a probe rejects KVM. One can be due to a busy host.
const kvmAttempts = 3

// Support is the result of a probe.
type Support struct {
	// Accelerator is KVM or Emulation.
	Accelerator string
	// KVMError is the reason for Emulation. It contains QEMU's message.
	KVMError error
}

// Probe boots a test machine to choose between KVM and Emulation. It chooses KVM if the
// machine boots with KVM and is not much slower than with emulation. It returns an error if QEMU
// does not work at all.
//
// The test is necessary because /dev/kvm can exist but be unusable inside another hypervisor.
// Probe uses only c.User and c.NestedVirtualization.
func Probe(ctx context.Context, c Config) (Support, error) {
	disk, err := os.CreateTemp("", "infra-vm-")
	if err != nil {
		return Support{}, err
	}
	defer disk.Close() //nolint:errcheck // a temporary file
	_, err = disk.Write(probe)
	// The BIOS cannot read a disk that is smaller than one cylinder.
	if err := errors.Join(err, disk.Truncate(1<<20), grant(disk, c.User, false), os.Remove(disk.Name())); err != nil {
		return Support{}, err
	}
	begun := time.Now()
	c.Accelerator = Emulation
	if err := boots(ctx, probeTime, &c, disk); err != nil {
		return Support{}, err
	}
	limit := 3*time.Since(begun) + time.Second
	c.Accelerator = KVM
	for range kvmAttempts {
		if err = boots(ctx, limit, &c, disk); !errors.Is(err, context.DeadlineExceeded) {
			break
		}
	}
	if err != nil {
		return Support{Accelerator: Emulation, KVMError: err}, ctx.Err()
	}
	return Support{Accelerator: KVM}, nil
}

func boots(ctx context.Context, within time.Duration, c *Config, disk *os.File) error {
	program, err := findProgram(emulator)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	args := append(platformArguments(c), "-m", "16",
		"-drive", "format=raw,if=virtio,readonly=on,file=/proc/self/fd/3", "-device", "isa-debug-exit,iobase=0xf4,iosize=1")
	cmd := exec.CommandContext(ctx, program, args...) //nolint:gosec // the program of this package
	cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{disk}, &syscall.SysProcAttr{Credential: credential(c.User)}
	cmd.Dir, cmd.Env = "/", []string{"PATH=" + os.Getenv("PATH")}
	output, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == 42<<1|1 {
		return nil
	}
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	return fmt.Errorf("%s with accel=%s failed to boot: %w: %s", program, c.Accelerator, err, cmp.Or(strings.TrimSpace(string(output)), "no output"))
}
