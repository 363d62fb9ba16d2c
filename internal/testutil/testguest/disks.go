package testguest

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
)

// Disks returns an identifier for each disk in the directory of a local or qemu provider. It
// includes the disks of ended guests and of the warm pool. The first time that Disks finds a disk,
// it writes a random identifier to that disk. A disk therefore keeps its identifier when it is
// moved.
func Disks(t testing.TB, dir string) []string {
	t.Helper()
	var marks []string
	for _, pattern := range []string{"*/*/*/guests/*/seed", "kept/*/*/seed"} {
		seeds, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, seed := range seeds {
			path := filepath.Join(seed, "mark")
			mark, err := os.ReadFile(path)
			if err != nil {
				mark = []byte(rand.Text())
				if !isGarbage(dir, filepath.Dir(seed)) {
					_ = os.WriteFile(path, mark, 0o600) // A pool may be removing the disk.
				}
			}
			marks = append(marks, string(mark))
		}
	}
	return marks
}

// isGarbage reports whether a disk is in the directory of kept disks but has no kept.json file. The
// provider removes such a disk in the background. If Disks wrote an identifier file to the disk,
// that removal would fail.
func isGarbage(dir, disk string) bool {
	_, err := os.Stat(filepath.Join(disk, "kept.json"))
	return err != nil && filepath.Dir(filepath.Dir(disk)) == filepath.Join(dir, "kept")
}
