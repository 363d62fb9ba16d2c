package compose

import (
	"archive/tar"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"socialweb.computer/infra-apiserver/internal/util/filetree"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

const (
	// A mount can have any number of files, so the warnings examine only those near its top.
	maxSampled, maxSampledPerDirectory = 200, 64
	// maxShebangBytes is how much of a script Linux reads to find its interpreter.
	maxShebangBytes = 256
)

var (
	windowsShebang   = regexp.MustCompile(`^#![^\n]*\r`)
	scriptExtensions = []string{"", ".sh", ".bash", ".py", ".pl", ".rb"}
)

// sampledFile is a regular file or a directory. Its name is relative to its mount.
type sampledFile struct {
	name string
	info fs.FileInfo
}

// warnOfMountedFiles names the files that the active services cannot use in the guest.
func (p *Project) warnOfMountedFiles() {
	for _, below := range slices.Sorted(maps.Keys(p.uploads)) {
		u := p.uploads[below]
		active := slices.ContainsFunc(p.services, func(s service) bool { return slices.Contains(s.uploads, below) })
		if u.local == "" || !active {
			continue
		}
		sample := sampleMount(u.local)
		p.warnOfLineEndings(u, sample)
		for _, s := range p.services {
			config := p.model.Services[s.name]
			p.warnOfOwner(&config, below, sample)
		}
	}
}

// sampleMount lists the top of a mount, breadth first. It leaves out links and whatever cannot be read.
func sampleMount(local string) []sampledFile {
	info, err := os.Stat(local)
	if err != nil || !info.IsDir() && !info.Mode().IsRegular() {
		return nil
	}
	sample := []sampledFile{{".", info}}
	remaining := maxSampled - 1
	for i := 0; i < len(sample) && remaining > 0; i++ {
		parent := sample[i]
		if !parent.info.IsDir() || parent.info.Name() == ".git" {
			continue
		}
		entries := firstEntries(filepath.Join(local, parent.name), min(remaining, maxSampledPerDirectory))
		remaining -= len(entries)
		for _, e := range entries {
			if info, err := e.Info(); err == nil && (info.IsDir() || info.Mode().IsRegular()) {
				sample = append(sample, sampledFile{path.Join(parent.name, e.Name()), info})
			}
		}
	}
	return sample
}

func (p *Project) warnOfLineEndings(u *upload, sample []sampledFile) {
	for _, f := range sample {
		mayRun := f.info.Mode()&0o111 != 0 || slices.Contains(scriptExtensions, path.Ext(f.info.Name()))
		if !f.info.IsDir() && mayRun && hasWindowsShebang(filepath.Join(u.local, f.name)) {
			p.warnf(`the script %s has Windows line endings, so running it can fail with "no such file or directory"; `+
				"save it with LF line endings, and give it eol=lf in .gitattributes", path.Join(u.written, f.name))
			return
		}
	}
}

func hasWindowsShebang(local string) bool {
	f, err := os.Open(local)
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // the file is only read
	start, err := io.ReadAll(io.LimitReader(f, maxShebangBytes))
	return err == nil && windowsShebang.Match(start)
}

// warnOfOwner names a file that a service mounts for writing, but cannot write. Docker Desktop lets every user write it.
func (p *Project) warnOfOwner(c *types.ServiceConfig, below string, sample []sampledFile) {
	source := path.Join(root, below)
	writable := slices.ContainsFunc(c.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Source == source && !v.ReadOnly })
	if c.User == "" || !writable {
		return
	}
	written := p.uploads[below].written
	for _, f := range sample {
		file, err := filetree.Stat(filepath.Join(p.uploads[below].local, f.name))
		h := headerOf(&file)
		if err != nil || !isDeniedWrite(c, &h) {
			continue
		}
		remedy := fmt.Sprintf(`set user: "%d:%d"`, h.Uid, h.Gid)
		if h.Uid == 0 {
			remedy = fmt.Sprintf("run kubectl infra exec %s -- chown -R %s %s after this deploy", p.Name, c.User, printable.ShellQuote(source))
		}
		p.warnf("the service %s runs as user %s, who cannot write %s, because it is uploaded with the owner %d; %s, or add :ro if the service only reads %s",
			c.Name, c.User, path.Join(written, f.name), h.Uid, remedy, written)
		return
	}
}

// isDeniedWrite reports whether a file's owner can write it, but a service's numeric user cannot.
func isDeniedWrite(c *types.ServiceConfig, h *tar.Header) bool {
	user, group, hasGroup := strings.Cut(c.User, ":")
	uid, err := strconv.Atoi(user)
	if err != nil || uid == 0 || uid == h.Uid || h.Mode&0o200 == 0 {
		return false
	}
	groups := []string{group}
	if !hasGroup { // The image decides. Docker uses root's group for a user that the image lacks.
		groups = []string{user, "0"}
	}
	if slices.Contains(slices.Concat(groups, c.GroupAdd), strconv.Itoa(h.Gid)) {
		return h.Mode&0o020 == 0
	}
	return h.Mode&0o002 == 0
}
