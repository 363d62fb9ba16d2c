package local

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// FindAgent is the path of infra-guest, the program that is in each guest: the one that is
// given, or else beside this program, or on the PATH.
func FindAgent(given string) (string, error) {
	if given != "" {
		return exec.LookPath(given)
	}
	return FindProgram("infra-guest")
}

// FindProgram of ours: beside this one, or on the PATH.
func FindProgram(name string) (string, error) {
	if self, err := os.Executable(); err == nil {
		beside := filepath.Join(filepath.Dir(self), name)
		if _, err := os.Stat(beside); err == nil {
			return beside, nil
		}
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("%s was not found next to this binary or on the PATH: build it with `make build`", name)
	}
	return path, nil
}
