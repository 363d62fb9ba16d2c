package kubectlinfra

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// addLine inserts a line at the top of a user's file, unless the file already contains that line.
// The line goes at the top because anywhere else in an OpenSSH configuration, it could become part
// of a Host or Match block.
func addLine(path, line string) error {
	return editLines(path, func(lines []string) []string {
		if slices.ContainsFunc(lines, isLine(line)) {
			return lines
		}
		return slices.Insert(lines, 0, line+"\n")
	})
}

// removeLine reverts addLine.
func removeLine(path, line string) error {
	return editLines(path, func(lines []string) []string { return slices.DeleteFunc(lines, isLine(line)) })
}

func isLine(want string) func(string) bool {
	return func(line string) bool { return strings.TrimSpace(line) == want }
}

// editLines changes a user's file, and creates the file if necessary. It preserves the file's mode
// and any symbolic link to the file. It never replaces a read-only file. The callback receives each
// line with its line break.
func editLines(path string, edit func([]string) []string) error {
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	edited := strings.Join(edit(slices.Collect(strings.Lines(string(old)))), "")
	if edited == string(old) {
		return nil
	}
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return atomicfile.Write(path, []byte(edited), 0o600)
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.Mode()&0o200 == 0 || !ownedByUser(info) {
		return fmt.Errorf("%s is read-only or belongs to another user", path)
	}
	return atomicfile.Write(path, []byte(edited), info.Mode().Perm())
}
