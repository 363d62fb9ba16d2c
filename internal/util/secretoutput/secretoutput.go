// Package secretoutput protects a secret that a command prints to a redirected output.
package secretoutput

import (
	"fmt"
	"io"
	"os"
	"runtime"
)

// Protect gives out the mode 0600 if it is a regular file that other users can access. Call it before you write the secret.
// It does nothing on Windows, where a file has the permissions of its directory.
func Protect(out io.Writer) error {
	file, ok := out.(*os.File)
	if !ok || runtime.GOOS == "windows" {
		return nil
	}
	info, err := file.Stat()
	if err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0 {
		err = file.Chmod(0o600)
	}
	if err != nil {
		return fmt.Errorf("nothing was printed, because other users could read the output file: redirect the output to a file that you own, or to a pipe (%w)", err)
	}
	return nil
}
