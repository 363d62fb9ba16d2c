//go:build linux

package agent

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// bootFile stores the value of Seed.Boot with which the guest last started.
const bootFile = "boot"

// SeedIsCurrent reports whether the disk allowed this boot to store the provider's seed. The seed
// contains the provider's latest start request.
//
// If the seed is not current, the caller must ignore any power-off that is recorded on the disk,
// and let the guest run. The provider may have requested a start after that power-off.
func SeedIsCurrent(state string) bool { return Maintenance() == "" && !readOnly(state) }

func readOnly(dir string) bool { return errors.Is(unix.Access(dir, unix.W_OK), unix.EROFS) }

// BeginBoot deletes the record of an earlier power-off if the provider has requested a new start
// since then. As long as that record exists, the guest refuses to run again.
func BeginBoot(state string, seed *Seed) error {
	path, boot := filepath.Join(state, bootFile), strconv.FormatInt(seed.Boot, 10)
	if last, err := os.ReadFile(path); seed.Boot == 0 || err == nil && string(last) == boot {
		return nil
	}
	if readOnly(state) {
		return nil
	}
	if err := os.RemoveAll(filepath.Join(state, guest.EndFile)); err != nil {
		return err
	}
	if err := os.MkdirAll(state, 0o700); err != nil {
		return err
	}
	if err := atomicfile.Write(path, []byte(boot), 0o600); !errors.Is(err, unix.ENOSPC) {
		return err
	}
	return nil // The owner of a full disk must be able to log in.
}
