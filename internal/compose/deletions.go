package compose

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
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

// Ignored returns the files of a deletion that Git ignores in this checkout, because a fresh one lacks them by design. It returns
// none if the mount is not in a repository, or if Git is not installed.
func (p *Project) Ignored(ctx context.Context, d project.Deletion) ([]string, error) {
	local, err := filepath.EvalSymlinks(p.LocalPath(d.Mount))
	if p.LocalPath(d.Mount) == "" || err != nil || !isInRepository(local) {
		return nil, nil //nolint:nilerr // without a copy, nothing is uploaded
	}
	dir, prefix := local, "./"
	if info, err := os.Stat(local); err != nil || !info.IsDir() || len(d.Names) == 1 && string(d.Names[0]) == "." {
		dir, prefix = filepath.Dir(local), "./"+filepath.Base(local)+"/"
	}
	var input bytes.Buffer
	for _, name := range d.Names { // The prefix keeps Git from reading a name as a pattern.
		input.WriteString(strings.TrimSuffix(prefix+string(name), "/.") + "\x00")
	}
	git := exec.CommandContext(ctx, "git", "check-ignore", "-z", "--stdin")
	var messages bytes.Buffer
	git.Dir, git.Stdin, git.Stderr = dir, &input, &messages
	output, err := git.Output()
	const noneIgnored = 1
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return nil, nil
	case err != nil && git.ProcessState.ExitCode() != noneIgnored:
		return nil, fmt.Errorf("git check-ignore has failed: %s", cmp.Or(strings.TrimSpace(messages.String()), err.Error()))
	case len(output) == 0 && d.Count > len(d.Names):
		return nil, errors.New("they are too many to be listed")
	}
	var ignored []string
	for name := range strings.SplitSeq(string(output), "\x00") {
		if name != "" {
			ignored = append(ignored, path.Clean(name))
		}
	}
	return ignored, nil
}

func isInRepository(dir string) bool {
	for ; ; dir = filepath.Dir(dir) {
		if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
			return true
		}
		if dir == filepath.Dir(dir) {
			return false
		}
	}
}
