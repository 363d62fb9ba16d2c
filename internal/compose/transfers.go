package compose

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// Skip adds skipped mounts, or forgets the earlier ones if a path is empty. It stores each path in a form that applies to any checkout.
func (p *Project) Skip(s *Settings, written []string) error {
	earlier := s.Transfers.Placeholders
	s.Skipped, s.Transfers.Placeholders = slices.Clone(s.Skipped), slices.Clone(earlier)
	if slices.Contains(written, "") {
		s.Skipped, s.Transfers.Placeholders = nil, nil
	}
	for _, name := range written {
		below := p.uploadPath(name)
		switch {
		case name == "" || p.uploads[below] != nil && p.isSkipped(s, below):
			continue
		case p.uploads[below] == nil:
			return fmt.Errorf("%q: the project uploads no such path: write it as the Compose file does", name)
		}
		s.Skipped = append(s.Skipped, project.MountName(below))
		known := slices.IndexFunc(earlier, func(top project.Placeholder) bool { return top.Path == below })
		f, err := filetree.Stat(p.uploads[below].local)
		switch {
		case known >= 0:
			s.Transfers.Placeholders = append(s.Transfers.Placeholders, earlier[known])
		case err == nil:
			h := headerOf(&f)
			s.Transfers.Placeholders = append(s.Transfers.Placeholders, project.Placeholder{Path: below, Mode: f.Mode, UID: h.Uid, GID: h.Gid})
		}
	}
	return nil
}

func (p *Project) isSkipped(s *Settings, below string) bool {
	return slices.ContainsFunc(s.Skipped, func(written string) bool { return p.skippedMount(written) == below })
}

// skippedMount returns the path below root for an entry of Settings.Skipped. A released plugin has stored it as typed, so it can be an
// absolute path on another computer. It then means the mount that matches most of its end.
func (p *Project) skippedMount(written string) string {
	written = strings.ReplaceAll(written, `\`, "/")
	found := p.uploadPath(written)
	absolute := path.IsAbs(written) || strings.Index(written, ":/") == 1
	if p.uploads[found] != nil || !absolute {
		return found
	}
	longest := 0
	for _, below := range slices.Sorted(maps.Keys(p.uploads)) {
		_, rest, _ := strings.Cut(below, "/")
		if len(rest) > longest && strings.HasSuffix(path.Clean(written), "/"+rest) {
			found, longest = below, len(rest)
		}
	}
	return found
}

// Import makes a volume or an absolute mount a target, and returns it.
func (p *Project) Import(s *Settings, name string) (project.Target, error) {
	t, err := p.importable(name)
	if err != nil {
		return t, err
	}
	if !slices.ContainsFunc(s.Transfers.Targets, func(other project.Target) bool { return other.Key() == t.Key() }) {
		s.Transfers.Targets = append(slices.Clone(s.Transfers.Targets), t)
	}
	return t, nil
}

// importable returns the target for a name. A volume can have its name in Docker, or the one in the Compose file.
func (p *Project) importable(name string) (project.Target, error) {
	if dir := path.Clean(name); p.directories.Has(dir) {
		return project.Target{Dir: dir, Version: 1}, nil
	} else if p.guestPaths.Has(dir) {
		return project.Target{}, fmt.Errorf("%s is not backed up, because it is a secret, a config or a part of the system: use a named volume or a relative path", dir)
	}
	key, found := p.volumeKey(name)
	if !found {
		names := slices.Concat(p.mountedVolumes(), sets.List(p.directories))
		return project.Target{}, fmt.Errorf("no service mounts a named volume %q: use a name or an absolute path from the Compose file (%s); "+
			"a relative path such as ./data needs no import", name, cmp.Or(strings.Join(names, ", "), "it has none"))
	}
	v := p.model.Volumes[key]
	if !isPlainVolume(&v) {
		return project.Target{}, fmt.Errorf("the volume %s has its own driver or options: remove them, or omit the import", key)
	}
	return project.Target{Volume: v.Name, VolumeKey: key, Version: 1}, nil
}

func (p *Project) volumeKey(name string) (key string, found bool) {
	keys := p.mountedVolumes()
	if slices.Contains(keys, name) {
		return name, true
	}
	if i := slices.IndexFunc(keys, func(key string) bool { return p.model.Volumes[key].Name == name }); i >= 0 {
		return keys[i], true
	}
	return "", false
}

// Find returns the volume, the absolute mount or the uploaded mount that a flag names. A mount has the Version 0, even if it is large.
func (p *Project) Find(s *Settings, name string) (project.Target, error) {
	if _, isVolume := p.volumeKey(name); isVolume || p.guestPaths.Has(path.Clean(name)) {
		t, err := p.importable(name)
		if err != nil {
			return t, err
		}
		return t, p.checkUnshared(t.Dir)
	}
	below := p.uploadPath(name)
	switch u := p.uploads[below]; {
	case u == nil || u.local == "":
		return project.Target{}, errors.New("no service mounts such a volume or path: write it as the Compose file does")
	case p.isSkipped(s, below):
		return project.Target{}, errors.New(`that mount is skipped: to upload it again, add --skip-mount ""`)
	}
	return p.mountTarget(below), nil
}

// checkUnshared refuses an absolute mount that contains other data, which a replacement would discard as well. It accepts "".
func (p *Project) checkUnshared(dir string) error {
	for _, inner := range append(sets.List(p.guestPaths), root) {
		if dir != "" && inner != dir && project.Within(inner, dir) {
			return fmt.Errorf("that mount contains %s, which would be discarded too: use a named volume or a relative path instead", inner)
		}
	}
	return nil
}

// DataNames returns what the user may have called the directory with the data of an import.
func (p *Project) DataNames(t *project.Target) []string {
	names := []string{path.Base(t.Name()), t.Volume}
	for name := range p.model.Services {
		for _, v := range p.model.Services[name].Volumes {
			if v.Source == t.Name() {
				names = append(names, path.Base(v.Target))
			}
		}
	}
	return names
}

func isPlainVolume(v *types.VolumeConfig) bool {
	return len(v.DriverOpts) == 0 && cmp.Or(v.Driver, "local") == "local"
}

// mountedVolumes returns the keys of the volumes that a service mounts.
func (p *Project) mountedVolumes() []string {
	keys := sets.New[string]()
	for name := range p.model.Services {
		for _, v := range p.model.Services[name].Volumes {
			if v.Type == types.VolumeTypeVolume && v.Source != "" {
				keys.Insert(v.Source)
			}
		}
	}
	return sets.List(keys)
}

// LocalPath returns where this computer has a mount, or "" if the project has no such mount. The argument is below project.Root.
func (p *Project) LocalPath(below string) string {
	if u := p.uploads[below]; u != nil {
		return u.local
	}
	return ""
}

// applicable adapts the settings of an earlier revision to the project's mounts and volumes.
func (p *Project) applicable(s Settings) Settings {
	earlier, volumes := s.Transfers, p.mountedVolumes()
	s.Transfers = project.Transfers{}
	for _, t := range earlier.Targets {
		i := slices.IndexFunc(volumes, func(key string) bool {
			v := p.model.Volumes[key]
			return v.Name == t.Volume && isPlainVolume(&v)
		})
		switch {
		case t.Volume != "" && i >= 0:
			t.VolumeKey = volumes[i]
		case t.Dir != "" && p.directories.Has(t.Dir):
		case !t.IsImport() && p.uploads[t.Path] != nil && !p.isSkipped(&s, t.Path):
			t.Nested, t.Repositories = p.nestedIn(t.Path), p.repositoriesIn(t.Path)
		default:
			continue
		}
		s.Transfers.Targets = append(s.Transfers.Targets, t)
	}
	for _, top := range earlier.Placeholders {
		if p.uploads[top.Path] != nil {
			s.Transfers.Placeholders = append(s.Transfers.Placeholders, top)
		}
	}
	return s
}

func describeTransfers(t project.Transfers) []entry {
	if len(t.Targets)+len(t.Placeholders) == 0 {
		return nil
	}
	content, _ := json.Marshal(t) //nolint:errchkjson // it has only strings and integers
	return []entry{file(project.TransfersFile, 0o600, content)}
}
