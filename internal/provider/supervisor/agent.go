package supervisor

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// FindAgent returns the path of infra-guest, the agent that runs in each guest. If the argument is
// not empty, it is used as the path. Otherwise FindAgent searches next to this binary and then on
// the PATH.
func FindAgent(given string) (string, error) {
	if given != "" {
		return exec.LookPath(given)
	}
	return FindProgram("infra-guest")
}

// FindProgram returns the path of one of this project's programs. It searches next to this binary and then on the
// PATH.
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
