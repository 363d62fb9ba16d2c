package compose

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// Ignored says which files of a deletion Git ignores in this checkout. A fresh checkout lacks those by design.
type Ignored struct {
	// Names are relative to the mount.
	Names []string
	// Rebuilt is true if Git ignores the mount itself, and this checkout has files there. Something other than Git has then filled it.
	Rebuilt bool
	// Doubtful is true if the copy may be incomplete although Git has not said so: it has no files at all, or it has a .gitignore
	// that Git cannot be asked about, as in an archive of the sources.
	Doubtful bool
}

// Ignored asks Git about a deletion. Nothing is ignored outside a repository, or if Git is not installed.
func (p *Project) Ignored(ctx context.Context, d project.Deletion) (none Ignored, _ error) {
	local, err := filepath.EvalSymlinks(p.LocalPath(d.Mount))
	if p.LocalPath(d.Mount) == "" || err != nil {
		return none, nil //nolint:nilerr // without a copy, nothing is uploaded
	}
	paths := []string{local}
	for _, name := range d.Names {
		if !filepath.IsLocal(string(name)) {
			return none, fmt.Errorf("the guest has named the path %.200q, which is outside of the mount", name)
		}
		paths = append(paths, filepath.Join(local, string(name)))
	}
	isIgnored, err := checkIgnored(ctx, paths)
	if err != nil {
		return none, err
	}
	isTop := func(name []byte) bool { return string(name) == filetree.Top } // Docker creates a directory for a missing file.
	isFilled := !slices.ContainsFunc(d.Names, isTop) && p.hasFiles(d.Mount, local)
	ignored := Ignored{Rebuilt: isIgnored[0] && isFilled, Doubtful: !isFilled || hasUnreadRules(local)}
	for i, name := range d.Names {
		if isIgnored[i+1] {
			ignored.Names = append(ignored.Names, string(name))
		}
	}
	return ignored, nil
}

// hasFiles reports whether the local copy of a mount has anything other than directories and other mounts.
func (p *Project) hasFiles(below, local string) (found bool) {
	mount := p.mountTarget(below)
	_ = filetree.Walk(local, mount.Omits, func(f filetree.File) error { // Bundle has read the mount.
		if found = !f.Mode.IsDir(); found {
			return fs.SkipAll
		}
		return nil
	})
	return found
}

// hasUnreadRules reports whether a path or one of its parents has a .gitignore, although there is no repository or no Git.
func hasUnreadRules(local string) bool {
	top, _ := findRepository(filepath.Join(local, ".gitignore"))
	if _, err := exec.LookPath("git"); err == nil && top != "" {
		return false
	}
	for dir := local; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, ".gitignore")); err == nil {
			return true
		}
	}
	return false
}

// checkIgnored reports for each of some absolute paths whether its repository ignores it.
func checkIgnored(ctx context.Context, paths []string) ([]bool, error) {
	positions, names := map[string][]int{}, map[string][]string{}
	for i, local := range paths {
		if top, name := findRepository(local); top != "" {
			positions[top], names[top] = append(positions[top], i), append(names[top], name)
		}
	}
	ignored := make([]bool, len(paths))
	for top := range names {
		answers, err := askGit(ctx, top, names[top])
		if err != nil && !errors.Is(err, exec.ErrNotFound) {
			return nil, err
		}
		for i, answer := range answers {
			ignored[positions[top][i]] = answer
		}
	}
	return ignored, nil
}

// findRepository returns the innermost repository or submodule around a path, or "", and the path in it. Git refuses a path below
// a symbolic link, so that link stands for it.
func findRepository(local string) (top, name string) {
	for dir := filepath.Dir(local); ; dir = filepath.Dir(dir) {
		if info, err := os.Lstat(dir); err == nil && info.Mode().Type() == fs.ModeSymlink {
			local = dir
		} else if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
			name, _ = filepath.Rel(dir, local) // The directory contains the path.
			return dir, filepath.ToSlash(name)
		}
		if dir == filepath.Dir(dir) {
			return "", ""
		}
	}
}

// gitCommand names the repository, because Git would not search in one that belongs to another user, as in a CI container.
// That user's configuration must then start no program, which it could do only as a file monitor or for a fetch.
func gitCommand(ctx context.Context, top string, args ...string) *exec.Cmd {
	git := exec.CommandContext(ctx, "git", "--git-dir=.git", "--work-tree=.", "-c", "core.fsmonitor=")
	git.Args, git.Dir, git.Env = append(git.Args, args...), top, append(os.Environ(), "GIT_ALLOW_PROTOCOL=none")
	return git
}

// askGit reports for each of some paths in a repository whether it is ignored.
func askGit(ctx context.Context, top string, names []string) (ignored []bool, _ error) {
	git := gitCommand(ctx, top, "check-ignore", "-z", "--stdin", "--verbose", "--non-matching")
	var messages bytes.Buffer
	git.Stderr = &messages
	git.Stdin = strings.NewReader("./" + strings.Join(names, "\x00./") + "\x00") // The prefix keeps Git from reading a name as a pattern.
	output, err := git.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, err
	}
	// The exit code 1 can mean a failure or that nothing is ignored, so only the answers count. Each has a file, a line, a pattern and a path.
	const fieldsPerAnswer, patternField = 4, 2
	fields := strings.Split(string(output), "\x00")
	if len(fields) != len(names)*fieldsPerAnswer+1 {
		return nil, fmt.Errorf("git check-ignore has failed, as it does if a submodule is not checked out: %s", cmp.Or(strings.TrimSpace(messages.String()), fmt.Sprint(err)))
	}
	for i := range names {
		pattern := fields[i*fieldsPerAnswer+patternField]
		ignored = append(ignored, pattern != "" && !strings.HasPrefix(pattern, "!"))
	}
	return ignored, nil
}
