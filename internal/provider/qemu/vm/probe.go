package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// Accelerators by which a machine runs.
const (
	KVM       = "kvm"
	Emulation = "tcg"
)

// probeTime is how long a machine may take that ends with its first instructions.
const probeTime = 20 * time.Second

// probe is a boot sector: mov al, 42; out 0xf4, al; hlt. The port ends QEMU with what is
// written there.
var probe = append([]byte{0xb0, 42, 0xe6, 0xf4, 0xf4}, append(make([]byte, 505), 0x55, 0xaa)...)

// Accelerator is KVM where a machine was seen to boot with it, and not far slower than
// without: within another hypervisor /dev/kvm may be there and be of no use. Else it is
// Emulation. The error is why QEMU itself doesn't work.
func Accelerator(ctx context.Context) (string, error) {
	dir, err := os.MkdirTemp("", "infra-vm-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // a temporary directory
	disk := filepath.Join(dir, "probe")
	if err := os.WriteFile(disk, probe, 0o600); err != nil {
		return "", err
	}
	begun := time.Now()
	if err := boots(ctx, probeTime, Emulation, disk); err != nil {
		return "", err
	}
	if boots(ctx, 3*time.Since(begun)+time.Second, KVM, disk) == nil {
		return KVM, nil
	}
	return Emulation, ctx.Err()
}

func boots(ctx context.Context, within time.Duration, accelerator, disk string) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	//nolint:gosec // our own file
	said, err := exec.CommandContext(ctx, program, "-nodefaults", "-no-user-config", "-display", "none", "-machine", "pc,accel="+accelerator, "-m", "16",
		"-drive", "format=raw,file="+disk, "-device", "isa-debug-exit,iobase=0xf4,iosize=1").CombinedOutput()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == 42<<1|1 {
		return nil
	}
	return fmt.Errorf("%s with accel=%s failed to boot: %w: %s", program, accelerator, err, said)
}
