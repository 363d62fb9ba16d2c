package installation

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// CheckOwner keeps root and an ordinary user from sharing a data directory, because the user could neither read
// nor delete root's files. It changes nothing.
func CheckOwner(dataDir string) error {
	return checkOwner(dataDir, os.Geteuid())
}

func checkOwner(dataDir string, user int) error {
	// The lock belongs to whoever has used the directory first.
	path := filepath.Join(dataDir, "lock")
	info, err := os.Stat(path)
	used := err == nil
	if !used {
		path = dataDir
		info, err = os.Stat(path)
	}
	if err != nil {
		return nil //nolint:nilerr // CheckDataDir creates the directory, or reports why it cannot
	}
	owner := info.Sys().(*syscall.Stat_t).Uid
	switch {
	case user == 0 && owner != 0:
		return fmt.Errorf("--data-dir %q: belongs to the user %d, who could neither read nor delete root's files: "+
			"run the command as that user, or give root a directory of its own, such as --data-dir=.infra-root. To hand this one over to root, run: sudo chown root %s",
			dataDir, owner, printable.ShellQuote(path))
	case user != 0 && owner == 0 && used && info.Mode().Perm() == 0o600:
		return fmt.Errorf("--data-dir %q: contains the data of a server that ran as root: use sudo again, or specify another directory", dataDir)
	}
	return nil
}
