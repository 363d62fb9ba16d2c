//go:build !linux

package standalone

import "errors"

func machineSize(string) (memory, freeDisk int64, err error) {
	return 0, 0, errors.New("offering guests requires Linux")
}
