//go:build !linux

package standalone

import (
	"errors"
	"os"
)

func machineSize(string) (memory, freeDisk int64, err error) {
	return 0, 0, errors.New("offering guests requires Linux")
}

func diskSpace(string) (total, free int64, err error) { return 0, 0, errors.ErrUnsupported }

func allocate(*os.File, int64) error { return errors.ErrUnsupported }
