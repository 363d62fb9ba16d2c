package compose

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
)

// earlierRevision is what an update must know about the deployed revision. The zero value describes a new project.
type earlierRevision struct {
	// digests has the digest of each mount by its path below root, or "-" if nothing was uploaded.
	digests map[string]string
	// sources has the paths in the guest that the revision mounts.
	sources sets.Set[string]
	// services has the mounts and the variables of each service.
	services map[string]earlierService
	// volumes has the name of each volume in Docker by its key. mountedVolumes has the names of those that a running service mounts.
	volumes        map[string]string
	mountedVolumes sets.Set[string]
	// programs and builds are those of the Bundle.
	programs map[string]string
	builds   bool
	manifest
}

type earlierService struct {
	Volumes     []earlierMount
	Environment map[string]*string
}

type earlierMount struct{ Source, Target string }

func readEarlierRevision(b *Bundle) (earlierRevision, error) {
	r := earlierRevision{digests: map[string]string{}, sources: sets.New[string](), programs: b.programs, builds: b.Builds(), manifest: b.manifest}
	r.volumes, r.mountedVolumes = map[string]string{}, sets.New[string]()
	entries, err := b.entries()
	if err != nil {
		return r, err
	}
	for i := range entries {
		content := entries[i].content
		switch entries[i].header.Name {
		case "mounts":
			for line := range strings.SplitSeq(string(content), "\n") {
				if fields := strings.SplitN(line, " ", 3); len(fields) == 3 {
					r.digests[fields[2]] = fields[1]
				}
			}
		case "directories":
			r.sources.Insert(strings.Split(string(content), "\n")...)
		case "compose.json":
			if err := r.readModel(content, b.running); err != nil {
				return r, err
			}
		}
	}
	return r, nil
}

func (r *earlierRevision) readModel(content []byte, running []string) error {
	var model struct {
		Services map[string]earlierService
		Volumes  map[string]struct{ Name string }
	}
	if err := json.Unmarshal(content, &model); err != nil {
		return err
	}
	r.services = model.Services
	for key, v := range model.Volumes {
		r.volumes[key] = v.Name
	}
	for name, s := range r.services {
		for _, v := range s.Volumes {
			if r.sources.Insert(v.Source); slices.Contains(running, name) {
				r.mountedVolumes.Insert(r.volumes[v.Source])
			}
		}
	}
	return nil
}

func (r *earlierRevision) hasMount(below string) bool { return r.digests[below] != "" }

// checkMovedMounts keeps a service from starting without its data. On Windows, released plugins treat /srv/db
// as ./srv/db. Their revisions do not show which of the two the Compose file had, so only the user can decide.
func (p *Project) checkMovedMounts() error {
	for _, dir := range sets.List(p.guestPaths) {
		below := path.Join("project", dir)
		if !p.replacesMount(dir, below) {
			continue
		}
		old := path.Join(root, below)
		uploaded := p.earlier.digests[below] != "-"
		if p.writtenDirectories.Has(dir) || uploaded && !isSystemPath(dir) {
			return fmt.Errorf("the mount %s would start empty, because the deployed project has its files in %s, as after a deploy from Windows "+
				"with an earlier release: to keep them, write .%[1]s instead; to start without them, choose another absolute path", dir, old)
		}
		p.warnf("the mount %s now refers to the guest, and any earlier files remain in %s; to use those, write .%[1]s instead", dir, old)
	}
	return nil
}

// checkMovedUploads is like checkMovedMounts for ${PWD}/data, which released plugins have read as /c/app/data
// in Cygwin or with COMPOSE_CONVERT_WINDOWS_PATHS.
func (p *Project) checkMovedUploads() error {
	for _, below := range slices.Sorted(maps.Keys(p.uploads)) {
		u := p.uploads[below]
		drive, rest, found := strings.Cut(filepath.ToSlash(u.written), ":/")
		if !found || p.earlier.hasMount(below) {
			continue
		}
		for _, prefix := range []string{"/", "/cygdrive"} {
			dir := path.Join(prefix, strings.ToLower(drive), rest)
			if old := path.Join("project", dir); p.earlier.hasMount(old) {
				return fmt.Errorf("the mount %s would start without its data, which an earlier release has put in %s: "+
					"to keep the data, write .%s instead; to start without it, use a relative path", u.written, path.Join(root, old), dir)
			}
		}
	}
	return nil
}

// replacesMount reports whether a path of the guest takes the place of a deployed mount below root.
func (p *Project) replacesMount(dir, below string) bool {
	if !p.earlier.hasMount(below) || p.earlier.sources.Has(dir) {
		return false
	}
	for name, s := range p.earlier.services {
		for _, v := range p.model.Services[name].Volumes {
			if v.Source == dir && slices.Contains(s.Volumes, earlierMount{path.Join(root, below), v.Target}) {
				return true
			}
		}
	}
	return p.uploads[below] == nil
}
