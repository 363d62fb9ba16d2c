package project

import "fmt"

// maxDeletedNames limits the bytes of the names in a Deletion, so that a plan fits into an answer.
const maxDeletedNames = 128 << 10

// Deletion lists the files that the guest has in a mount, and that the user's copy lacks.
type Deletion struct {
	// Mount is below Root.
	Mount string `json:"mount"`
	// Names are relative to the mount, and need not be valid UTF-8. A very long list has fewer than Count.
	Names [][]byte `json:"names"`
	Count int      `json:"count"`
	// Shrinks is true if the files of a large mount have more than twice as many bytes as the whole copy.
	Shrinks bool `json:"shrinks,omitempty"`
}

// NewDeletion counts some files of a mount, and lists as many of them as an answer can carry.
func NewDeletion(mount string, names []string) Deletion {
	d, size := Deletion{Mount: mount, Count: len(names)}, 0
	for _, name := range names {
		if size += len(name); size <= maxDeletedNames {
			d.Names = append(d.Names, []byte(name))
		}
	}
	return d
}

// Describe names the first files in a plan.
func (d *Deletion) Describe() string {
	return fmt.Sprintf("%d of the files in %s will be deleted, because your copy lacks them: %s. To keep them, use --skip-mount.",
		d.Count, MountName(d.Mount), Examples(d.Names, d.Count))
}
