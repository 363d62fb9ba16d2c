package supervisor

import (
	"errors"
	"os"
	"syscall"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// isFull reports whether an error means that the host's disk is full.
func isFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// recordDeletion writes a ledger that marks the deployment as deleted. If the host's file system is
// full, recordDeletion first removes the guests' disks to free space. It keeps each guest's record
// file, because the controller may crash before the ledger is written. The record files then stop
// the next Apply call from creating new disks.
func (at deploymentDir) recordDeletion(l *provider.Ledger) error {
	err := at.write(l)
	if !isFull(err) {
		return err
	}
	names, err := at.names()
	if err != nil {
		return err
	}
	for _, name := range names {
		g, err := at.guest(name)
		if err != nil {
			return err
		}
		if err := g.running().end(0); err != nil {
			return err
		}
		if err := g.awaitUnlocked(); err != nil {
			return err
		}
		if err := os.RemoveAll(g.dir); err != nil {
			return err
		}
	}
	return at.write(l)
}
