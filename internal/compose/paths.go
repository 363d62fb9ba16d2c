package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/paths"
)

// maxCaseCandidates limits how many names of a directory are compared with a missing name.
const maxCaseCandidates = 4096

// localPath returns the absolute form of a path in a Compose file.
func (p *Project) localPath(written string) string {
	return p.literalLocalPath(p.nativePath(written))
}

// uploadPath returns the path below root for a path in a Compose file, or "" if that path refers to the guest.
// The result does not depend on where the user keeps the project.
func (p *Project) uploadPath(written string) string {
	return p.literalUploadPath(p.nativePath(written))
}

// nativePath replaces the backslashes in a path that was written on Windows. They stay if they are part of
// a name in the guest or on this computer.
func (p *Project) nativePath(written string) string {
	slashed := strings.ReplaceAll(written, `\`, "/")
	if slashed == written || runtime.GOOS == "windows" || paths.IsWindowsAbs(written) {
		return written
	}
	below := p.literalUploadPath(slashed)
	switch {
	case below == "", p.earlier.hasMount(p.literalUploadPath(written)), p.earlier.sources.Has(path.Clean(written)):
		return written
	case p.earlier.hasMount(below), isMissing(p.literalLocalPath(written)):
		return slashed
	}
	return written
}

func (p *Project) literalLocalPath(native string) string {
	native = paths.ExpandUser(native)
	if filepath.IsAbs(native) {
		return filepath.Clean(native)
	}
	return filepath.Join(p.model.WorkingDir, native)
}

func (p *Project) literalUploadPath(native string) string {
	if rest, found := strings.CutPrefix(filepath.ToSlash(native)+"/", "~/"); found {
		return path.Join("home", path.Join("/", rest))
	}
	if path.IsAbs(native) && !filepath.IsAbs(native) { // Windows regards a path without a drive as relative.
		return ""
	}
	relative, err := filepath.Rel(p.model.WorkingDir, p.literalLocalPath(native))
	if err == nil && filepath.IsLocal(relative) { // This includes ${PWD}/data.
		return path.Join("project", filepath.ToSlash(relative))
	}
	if err != nil || filepath.IsAbs(native) {
		return ""
	}
	parts := strings.Split(filepath.ToSlash(relative), "/")
	rest := slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return part == ".." })
	return path.Join(fmt.Sprint("parent-", len(parts)-len(rest)), path.Join(rest...))
}

func isMissing(local string) bool {
	_, err := os.Stat(local)
	return errors.Is(err, fs.ErrNotExist)
}

// checkSpelling returns an error if a missing path looks as if it works on another operating system.
func (p *Project) checkSpelling(written string) error {
	if runtime.GOOS != "windows" && (strings.Contains(p.nativePath(written), `\`) || paths.IsWindowsAbs(written) && !path.IsAbs(written)) {
		return fmt.Errorf("%s is a Windows path, so nothing is uploaded from it: keep its files in the project, and use a relative path with slashes", written)
	}
	similar := findIgnoringCase(p.localPath(written))
	if similar == "" {
		return nil
	}
	if relative, err := filepath.Rel(p.model.WorkingDir, similar); err == nil {
		similar = relative
	}
	return fmt.Errorf("%s does not exist, but %s does, and this file system is case-sensitive: use the same spelling for both, or create %[1]s", written, similar)
}

// findIgnoringCase returns the existing path that Windows or macOS would open for an absolute path, or "".
func findIgnoringCase(local string) string {
	if !isMissing(local) {
		return local
	}
	if filepath.Dir(local) == local {
		return ""
	}
	parent := findIgnoringCase(filepath.Dir(local))
	if parent == "" {
		return ""
	}
	for _, e := range firstEntries(parent, maxCaseCandidates) {
		candidate := filepath.Join(parent, e.Name())
		if strings.EqualFold(e.Name(), filepath.Base(local)) && !isMissing(candidate) {
			return candidate
		}
	}
	return ""
}

// firstEntries reads some entries of a directory, and sorts them. The limit must be positive.
// It returns none if the directory cannot be read.
func firstEntries(dir string, limit int) []fs.DirEntry {
	f, err := os.Open(dir + string(filepath.Separator)) // The separator keeps a named pipe from blocking.
	if err != nil {
		return nil
	}
	defer f.Close() //nolint:errcheck // the directory is only read
	entries, _ := f.ReadDir(limit)
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries
}
