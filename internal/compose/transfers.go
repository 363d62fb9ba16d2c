package compose

import (
	"cmp"
	"encoding/json"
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

// Skip replaces the skipped mounts. It stores each path in a form that applies to any checkout.
func (p *Project) Skip(s *Settings, written []string) error {
	earlier := s.Transfers.Placeholders
	s.Skipped, s.Transfers.Placeholders = nil, nil
	for _, name := range written {
		if name == "" {
			continue
		}
		below := p.uploadPath(name)
		if p.uploads[below] == nil {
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

// Import makes a volume a target, and returns its name in Docker. The user can give that name, or the one in the Compose file.
func (p *Project) Import(s *Settings, name string) (string, error) {
	keys := p.mountedVolumes()
	i := slices.Index(keys, name)
	if i < 0 {
		i = slices.IndexFunc(keys, func(key string) bool { return p.model.Volumes[key].Name == name })
	}
	if i < 0 {
		return "", fmt.Errorf("no service mounts a named volume %q: use a name from the Compose file (%s); a relative path such as ./data needs no import",
			name, cmp.Or(strings.Join(keys, ", "), "it has none"))
	}
	v := p.model.Volumes[keys[i]]
	if !isPlainVolume(&v) {
		return "", fmt.Errorf("the volume %s has its own driver or options: remove them, or omit the import", keys[i])
	}
	if !slices.ContainsFunc(s.Transfers.Targets, func(t project.Target) bool { return t.Volume == v.Name }) {
		s.Transfers.Targets = append(slices.Clone(s.Transfers.Targets), project.Target{Volume: v.Name, Version: 1})
	}
	return v.Name, nil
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

// LocalPath returns where this computer has the mount of a target that Bundle has returned.
func (p *Project) LocalPath(t *project.Target) string { return p.uploads[t.Path].local }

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
		case t.Volume == "" && p.uploads[t.Path] != nil && !p.isSkipped(&s, t.Path):
			t.Nested = p.nestedIn(t.Path)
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
