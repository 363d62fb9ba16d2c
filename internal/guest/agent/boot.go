package agent

import (
	"os"
	"path/filepath"
	"strconv"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/atomicfile"
)

// bootFile contains the boot of the seed that the guest last started with.
const bootFile = "boot"

// BeginBoot discards a recorded power-off if the provider has since been instructed to start the guest.
// Otherwise a guest that has powered itself off refuses to run again.
func BeginBoot(state string, seed *Seed) error {
	path, boot := filepath.Join(state, bootFile), strconv.FormatInt(seed.Boot, 10)
	if last, err := os.ReadFile(path); seed.Boot == 0 || err == nil && string(last) == boot {
		return nil
	}
	if err := os.RemoveAll(filepath.Join(state, guest.EndFile)); err != nil {
		return err
	}
	if err := os.MkdirAll(state, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, []byte(boot), 0o600)
}
