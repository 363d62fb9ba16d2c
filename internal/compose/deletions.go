package compose

import (
	"archive/tar"
	"maps"
	"path"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// Deletions returns the files that a guest loses if it has the small mounts of an earlier bundle, and gets those of b.
func (b *Bundle) Deletions(earlier *Bundle) (list []project.Deletion) {
	before, after := earlier.uploadedFiles(), b.uploadedFiles()
	for _, mount := range slices.Sorted(maps.Keys(after)) {
		lost := sets.List(before[mount].Difference(after[mount]))
		if len(lost) == 0 {
			continue
		}
		d := project.Deletion{Mount: mount, Count: len(lost)}
		for _, name := range lost {
			d.Names = append(d.Names, []byte(name))
		}
		list = append(list, d)
	}
	return list
}

// uploadedFiles returns the files and the links of each mount that the archive carries.
func (b *Bundle) uploadedFiles() map[string]sets.Set[string] {
	entries, _ := b.entries() // Open or Bundle has produced the archive.
	mounts := map[string]sets.Set[string]{}
	for i := range entries {
		if entries[i].header.Name != "mounts" {
			continue
		}
		for line := range strings.Lines(string(entries[i].content)) {
			if fields := strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 3); len(fields) == 3 && fields[1] != "-" {
				mounts[fields[2]] = sets.New[string]()
			}
		}
	}
	for i := range entries {
		name, isUpload := strings.CutPrefix(entries[i].header.Name, "files/")
		if !isUpload || entries[i].header.Typeflag == tar.TypeDir {
			continue
		}
		for mount := name; mount != path.Dir(mount); mount = path.Dir(mount) {
			if files := mounts[mount]; files != nil {
				files.Insert(path.Join(".", name[len(mount):]))
				break
			}
		}
	}
	return mounts
}

// WithoutRepository removes the files of the checkout's own .git from a deletion. A stored revision can have them, but their absence is no edit.
func (p *Project) WithoutRepository(d project.Deletion) project.Deletion {
	mount, listed := p.mountTarget(d.Mount), len(d.Names)
	d.Names = slices.DeleteFunc(slices.Clone(d.Names), func(name []byte) bool { return mount.IsInRepository(string(name)) })
	d.Count -= listed - len(d.Names)
	return d
}
