package machine

import (
	"os"
	"path/filepath"
	"strings"
)

// ContainerDisk is the file in a container's directory that contains its root file system.
const ContainerDisk = "disk.ext4"

const spareSuffix = ".spare"

// HasContainerDisk reports whether the container in a guest's directory has got its disk.
func HasContainerDisk(dir string) bool { return exists(filepath.Join(dir, ContainerDisk)) }

// Spare returns the path of a complete copy of a cached image. The first guest that renames the copy owns it.
func Spare(image string) string { return image + spareSuffix }

// DeleteSpares deletes the spare copies in a directory of images, including unfinished ones. It reports whether
// there were any.
func DeleteSpares(images string) (deleted bool) {
	entries, _ := os.ReadDir(images) // an unreadable directory has no space to free
	for _, e := range entries {
		if strings.Contains(e.Name(), spareSuffix) && os.Remove(filepath.Join(images, e.Name())) == nil {
			deleted = true
		}
	}
	return deleted
}
