package vm

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

// isolatedFile is a file that infra-vm locks to show that it has the current isolation features.
// With these features, infra-vm hides nested virtualization, enforces [machine.Denied] and forwards the
// addresses of clients. Earlier versions of infra-vm lack these features and do not lock the file.
const isolatedFile = "isolated"

// markIsolated locks isolatedFile until the result is closed. It also records whether the machine is emulated.
func markIsolated(dir, accelerator string) (*os.File, error) {
	if err := markAccelerator(dir, accelerator); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, isolatedFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := filelock.Await(context.Background(), f, filelock.Exclusive); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Outdated reports whether an earlier version of infra-vm is running the guest's machine. Earlier
// versions provide weaker isolation.
func Outdated(dir string) bool {
	f, err := os.Open(filepath.Join(dir, isolatedFile))
	if err != nil {
		return errors.Is(err, os.ErrNotExist)
	}
	defer f.Close() //nolint:errcheck // only locked
	return filelock.Try(f, filelock.Shared) == nil
}

// emulatedFile exists if the machine last started without KVM.
const emulatedFile = "emulated"

func markAccelerator(dir, accelerator string) error {
	if accelerator == Emulation {
		return os.WriteFile(filepath.Join(dir, emulatedFile), nil, 0o600)
	}
	return os.RemoveAll(filepath.Join(dir, emulatedFile))
}

// Emulated reports whether the guest's machine last started without KVM.
func Emulated(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, emulatedFile))
	return err == nil
}
