package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// writeJSON writes a file atomically, even if the host loses power.
func writeJSON(path string, value any) error {
	return atomicfile.WriteJSON(path, value, 0o600)
}

// readJSON decodes a file into value. It returns false if the file does not exist.
func readJSON(path string, value any) (bool, error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err == nil {
		err = json.Unmarshal(content, value)
	}
	if err != nil {
		return false, fmt.Errorf("%s: %w", path, err)
	}
	return true, nil
}

func exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// GuestDirs returns the directories of all guests and kept disks in a provider's directory. It
// fails if that directory contains neither deployments nor pools. Such a directory may be the empty
// mount point of a missing volume.
func GuestDirs(dir string) ([]string, error) {
	// A disk can move to or from the kept disks while the guests are being listed. The kept disks
	// are therefore listed both before and after the guests.
	before, beforeErr := keptDirs(dir)
	guests, err := activeGuestDirs(dir)
	after, afterErr := keptDirs(dir)
	if err := errors.Join(beforeErr, err, afterErr); err != nil {
		return nil, err
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(before, guests, after)))), nil
}

func activeGuestDirs(dir string) ([]string, error) {
	// A guest can move from a pool to a deployment during this call. Pools are listed first, so
	// that such a guest is listed at least once.
	pooled, poolErr := guestDirsIn(filepath.Join(dir, poolsDir))
	if poolErr != nil && !errors.Is(poolErr, fs.ErrNotExist) {
		return nil, poolErr
	}
	root := filepath.Join(dir, "deployments")
	if found, err := exists(root); poolErr == nil && err == nil && !found {
		return pooled, nil
	}
	deployed, err := guestDirsIn(root)
	if err != nil {
		return nil, err
	}
	return append(pooled, deployed...), nil
}

// guestDirsIn returns the directories of the guests of all deployments, or of all pools.
func guestDirsIn(root string) ([]string, error) {
	return dirsBelow(root, "", "", "guests") // workspaces, identities and guests
}

// dirsBelow walks down from root and returns the directories at the last level. Each element of
// levels describes one step, which lists the subdirectories of the directories found so far. If the
// element is not empty, the step first enters the subdirectory with that name. It is not an error
// if that subdirectory is missing.
func dirsBelow(root string, levels ...string) ([]string, error) {
	dirs := []string{root}
	for _, below := range levels {
		var next []string
		for _, parent := range dirs {
			entries, err := os.ReadDir(filepath.Join(parent, below))
			if err != nil && (below == "" || !errors.Is(err, fs.ErrNotExist)) {
				return nil, err
			}
			for _, e := range entries {
				if e.IsDir() || e.Type()&fs.ModeSymlink != 0 {
					next = append(next, filepath.Join(parent, below, e.Name()))
				}
			}
		}
		dirs = next
	}
	return dirs, nil
}
