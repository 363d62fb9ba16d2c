package compose

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
	"socialweb.computer/infra-apiserver/internal/util/textfile"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// These are the limits for all contexts of a project together.
const maxContextBytes, maxContextFiles = 1 << 30, 100_000

// buildContext is a directory with the rules that filter it.
type buildContext struct {
	project.Context
	// written is the directory as the Compose file names it.
	written string
	ignore  *patternmatcher.PatternMatcher
}

// context returns a directory as a context. Docker prefers an ignore file beside the Dockerfile, which may be "".
func (p *Project) context(written, dockerfile string) (*buildContext, error) {
	if strings.Contains(written, "://") || strings.HasPrefix(written, "git@") || strings.HasPrefix(written, "github.com/") {
		return nil, errors.New("a remote context is not supported: clone it, and name its directory")
	}
	dir, err := filepath.EvalSymlinks(p.localPath(written))
	if info, _ := os.Stat(dir); err != nil || info == nil || !info.IsDir() {
		return nil, fmt.Errorf("the context %s is not a directory: correct its path", written)
	}
	ignoreFile := dockerfile + ".dockerignore"
	if _, err := os.Stat(ignoreFile); dockerfile == "" || err != nil {
		ignoreFile = filepath.Join(dir, ".dockerignore")
	}
	rules, err := textfile.Read(ignoreFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	identity := cmp.Or(p.uploadPath(written), dir)
	if filepath.Base(ignoreFile) != ".dockerignore" {
		identity += "\n" + cmp.Or(p.uploadPath(ignoreFile), ignoreFile)
	}
	key := project.Digest([]byte(identity))[:16]
	if p.contexts[key] != nil {
		return p.contexts[key], nil
	}
	top := filetree.File{Path: filetree.Top, Mode: fs.ModeDir | 0o755} // COPY can give this mode to a directory of the image.
	c := &buildContext{Context: project.Context{Key: key, Dir: dir, Files: []filetree.File{top}}, written: written}
	patterns, err := ignorefile.ReadAll(bytes.NewReader(rules))
	if err == nil {
		c.ignore, err = patternmatcher.New(patterns)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ignoreFile, err)
	}
	p.contexts[key] = c
	return c, nil
}

// walk lists the files below a directory that the rules include. Their digests are still empty.
func (c *buildContext) walk(dir string, parent patternmatcher.MatchInfo) error {
	entries, err := os.ReadDir(filepath.Join(c.Dir, dir))
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := filepath.Join(dir, e.Name())
		ignored, match, err := c.ignore.MatchesUsingParentResults(name, parent)
		if err != nil {
			return fmt.Errorf(".dockerignore: %w", err)
		}
		if ignored && (!e.IsDir() || !c.mayIncludeBelow(name)) || len(c.Files) > 2*maxContextFiles {
			continue
		}
		if err := c.add(name, e); err != nil {
			return err
		}
		if !e.IsDir() {
			continue
		}
		count := len(c.Files)
		if err := c.walk(name, match); err != nil && (!ignored || !errors.Is(err, fs.ErrPermission)) {
			return err
		}
		if ignored && len(c.Files) == count { // The directory remains only as the parent of an exception.
			c.Files = c.Files[:count-1]
		}
	}
	return nil
}

// mayIncludeBelow reports whether an exception can match something in an ignored directory.
func (c *buildContext) mayIncludeBelow(dir string) bool {
	return slices.ContainsFunc(c.ignore.Patterns(), func(p *patternmatcher.Pattern) bool {
		return p.Exclusion() && (strings.ContainsAny(p.String(), "*?[") || strings.HasPrefix(p.String(), dir+string(filepath.Separator)))
	})
}

// add omits sockets, pipes and devices.
func (c *buildContext) add(name string, e fs.DirEntry) error {
	info, err := e.Info()
	if err != nil {
		return err
	}
	f := filetree.File{Path: filepath.ToSlash(name), Mode: contextMode(info.Mode(), runtime.GOOS)}
	switch {
	case f.Mode.IsRegular():
		f.Size = info.Size()
	case f.Mode.Type() == fs.ModeSymlink:
		target, err := os.Readlink(filepath.Join(c.Dir, name))
		if err != nil {
			return err
		}
		f.Link = filepath.ToSlash(target)
	case !f.Mode.IsDir():
		return nil
	}
	if !utf8.ValidString(f.Path + f.Link) {
		return fmt.Errorf("the name %q is not UTF-8: rename it", f.Path)
	}
	c.Files = append(c.Files, f)
	return nil
}

// contextMode returns the mode that Docker gives a file. Windows has no execute bit, so every file gets one.
func contextMode(mode fs.FileMode, goos string) fs.FileMode {
	switch {
	case mode.Type() == fs.ModeSymlink:
		return fs.ModeSymlink | fs.ModePerm
	case goos == "windows":
		return mode.Type() | (mode.Perm()|0o111)&0o755
	}
	return mode & (fs.ModeType | fs.ModePerm | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky)
}

// hash sets the digests of the regular files.
func (c *buildContext) hash() error {
	buffer, hash := make([]byte, 64<<10), sha256.New()
	for i := range c.Files {
		f := &c.Files[i]
		if !f.Mode.IsRegular() {
			continue
		}
		content, err := os.Open(filepath.Join(c.Dir, f.Path))
		if err != nil {
			return err
		}
		hash.Reset()
		f.Size, err = io.CopyBuffer(hash, io.LimitReader(content, maxContextBytes), buffer)
		if err := errors.Join(err, content.Close()); err != nil {
			return err
		}
		f.Digest = string(hash.Sum(nil))
	}
	return nil
}

// digests describes the files in the name of an image. Deployed projects contain those names, so a change
// of this form would build every image again.
func (c *buildContext) digests() []string {
	var sums [256][sha256.Size]byte
	for _, f := range c.Files[1:] {
		sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %d %q", f.Path, f.Mode, f.Size, f.Link+hex.EncodeToString([]byte(f.Digest))))
		bucket := &sums[crc32.ChecksumIEEE([]byte(f.Path))%uint32(len(sums))]
		subtle.XORBytes(bucket[:], bucket[:], sum[:])
	}
	digests := make([]string, len(sums))
	for i := range sums {
		digests[i] = hex.EncodeToString(sums[i][:16])
	}
	return digests
}

// readContexts lists the contexts, and hashes their files if they are within the limits.
func (p *Project) readContexts() error {
	for _, step := range []func(*buildContext) error{func(c *buildContext) error { return c.walk("", patternmatcher.MatchInfo{}) }, (*buildContext).hash} {
		for _, key := range slices.Sorted(maps.Keys(p.contexts)) {
			if err := step(p.contexts[key]); err != nil {
				return fmt.Errorf("the context %s cannot be read: %w; add what the build does not need to .dockerignore", p.contexts[key].written, err)
			}
		}
		if err := p.checkContextLimits(); err != nil {
			return err
		}
	}
	return nil
}

// checkContextLimits names the largest entries at the top of the contexts.
func (p *Project) checkContextLimits() error {
	var size, count int64
	sizes, counts := map[string]int64{}, map[string]int64{}
	for _, c := range p.contexts {
		for _, f := range c.Files {
			if top, _, _ := strings.Cut(f.Path, "/"); !f.Mode.IsDir() {
				top = path.Join(filepath.ToSlash(c.written), top)
				size, count, sizes[top], counts[top] = size+f.Size, count+1, sizes[top]+f.Size, counts[top]+1
			}
		}
	}
	limit, amounts, format := "1 GiB", sizes, units.FormatSize
	if count > maxContextFiles {
		limit, amounts, format = "100,000 files", counts, func(n int64) string { return fmt.Sprint(n, " files") }
	} else if size <= maxContextBytes {
		return nil
	}
	largest := slices.SortedFunc(maps.Keys(amounts), func(a, b string) int { return cmp.Or(cmp.Compare(amounts[b], amounts[a]), cmp.Compare(a, b)) })
	largest = largest[:min(len(largest), 3)]
	for i, name := range largest {
		largest[i] = fmt.Sprintf("%s (%s)", name, format(amounts[name]))
	}
	return fmt.Errorf("the contexts of the builds have more than %s: add what they do not need to .dockerignore; the largest parts are %s",
		limit, strings.Join(largest, ", "))
}

// Contexts returns the directories that the builds read.
func (p *Project) Contexts() (list []*project.Context) {
	for _, key := range slices.Sorted(maps.Keys(p.contexts)) {
		list = append(list, &p.contexts[key].Context)
	}
	return list
}
