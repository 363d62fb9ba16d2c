//go:build !unix

package kubectlinfra

import (
	"errors"
	"io/fs"
	"os"
)

func ownedByUser(fs.FileInfo) bool { return false }

// checkConfigurable always fails, because the generated configuration requires a POSIX shell.
func checkConfigurable(string) error {
	return errors.New("ssh-config requires Linux or macOS: run it in WSL, or use kubectl infra ssh, scp and sftp")
}

func isBrokenPipe(*os.File) bool { return false }
