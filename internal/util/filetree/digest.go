package filetree

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// TreeDigest identifies a tree whose files have their digests. It covers names, contents, links, modes and owners, but not times, attributes
// or the order of the list, so a second archive of the same files has the same result. Guests store it, so it must not change.
func TreeDigest(files []*File) string {
	sorted := slices.Clone(files)
	slices.SortFunc(sorted, func(a, b *File) int { return strings.Compare(a.Path, b.Path) })
	sum := sha256.New()
	for _, f := range sorted {
		if f.HardLink != "" {
			fmt.Fprintf(sum, "%+q = %+q\n", f.Path, f.HardLink)
			continue
		}
		fmt.Fprintf(sum, "%+q %o %d %d %+q %x\n", f.Path, uint32(f.Mode), f.UID, f.GID, f.Link, f.Digest)
	}
	return "sha256:" + hex.EncodeToString(sum.Sum(nil))
}
