//go:build unix

// Package freespace defines how much of a file system and of the memory guests must leave free.
package freespace

import "syscall"

// Guests must leave an eighth of the file system free, or maxFloor bytes if that is less. This
// amount is called the floor.
const floorFraction, maxFloor = 8, 512 << 20

// Space describes a file system. Total and Free are in bytes. Free excludes the space that is
// reserved for root.
type Space struct {
	Total, Free        int64
	Inodes, FreeInodes uint64
}

// Of returns the space of the file system that contains path.
func Of(path string) (Space, error) {
	var fs syscall.Statfs_t
	err := syscall.Statfs(path, &fs)
	block := int64(fs.Bsize) //nolint:unconvert // the type depends on the platform
	return Space{Total: int64(fs.Blocks) * block, Free: int64(fs.Bavail) * block, Inodes: fs.Files, FreeInodes: fs.Ffree}, err
}

// Floor returns the number of bytes that guests and images must leave free, so that the host can still write its
// own state.
func (s Space) Floor() int64 { return min(s.Total/floorFraction, maxFloor) }

// Usable returns the number of free bytes above the floor. It is negative if the file system counts as full.
func (s Space) Usable() int64 { return s.Free - s.Floor() }
