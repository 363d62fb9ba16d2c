//go:build linux

package system

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

// hostDir has the locks of the ID ranges, which all installations on this host share.
const hostDir = "/run/infra-container"

// Each running guest gets rangeSize host IDs. The ranges are above those of useradd, systemd and the other
// providers. The disk stores the guest's own IDs, so a guest can get another range at each boot.
const (
	firstRange = 1 << 31
	rangeSize  = 1 << 22
	ranges     = 511
	// mappedIDs leaves the last ID of a range for the link.
	mappedIDs = rangeSize - 1
)

// idRange is a range of user and group IDs, which is reserved until the lock is closed.
type idRange struct {
	first int
	lock  *os.File
}

// allocateIDs reserves a range that no other guest uses, and that no user of the host may use.
func allocateIDs() (idRange, error) {
	if err := os.MkdirAll(stage, 0o700); err != nil {
		return idRange{}, err
	}
	if err := os.Chmod(hostDir, 0o711); err != nil { //nolint:gosec // crun enters the stage as the guest's root
		return idRange{}, err
	}
	users, _ := os.ReadFile("/etc/subuid") // both files are optional
	groups, _ := os.ReadFile("/etc/subgid")
	for i := range ranges {
		first := firstRange + i*rangeSize
		if delegated(string(users)+"\n"+string(groups), first) {
			continue
		}
		lock, err := os.OpenFile(filepath.Join(hostDir, strconv.Itoa(first)), os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			return idRange{}, err
		}
		if filelock.Try(lock, filelock.Exclusive) == nil {
			return idRange{first, lock}, nil
		}
		_ = lock.Close() // nothing was written
	}
	return idRange{}, fmt.Errorf("no user IDs are free: stop other guests, or remove the ranges above %d from /etc/subuid and /etc/subgid", firstRange)
}

// delegated reports whether lines in the format of subuid(5) overlap the range that starts with first.
func delegated(lines string, first int) bool {
	for line := range strings.Lines(lines) {
		var start, count int
		_, numbers, _ := strings.Cut(line, ":")
		if _, err := fmt.Sscanf(numbers, "%d:%d", &start, &count); err == nil && start < first+rangeSize && first < start+count {
			return true
		}
	}
	return false
}
