package compose

import (
	"archive/tar"
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// translateResources rewrites the volumes, networks, secrets and configs at the top of the project.
func (p *Project) translateResources() error {
	m := p.model
	if m.Volumes == nil {
		m.Volumes = types.Volumes{}
	}
	for _, key := range slices.Sorted(maps.Keys(m.Volumes)) {
		v := m.Volumes[key]
		if v.Name == m.Name+"_"+key { // The data must stay with the project if its name changes, as in a clone.
			v.Name = "compose_" + key
		}
		if v.External {
			p.externalVolumes.Insert(key)
		}
		if slices.Contains(strings.Split(v.DriverOpts["o"], ","), "bind") {
			var err error
			if v.DriverOpts["device"], err = p.place("volume "+key, v.DriverOpts["device"], readWrite, false); err != nil {
				return fmt.Errorf("volume %s: %w", key, err)
			}
		} else if len(v.DriverOpts) > 0 || v.Driver != "" && v.Driver != "local" {
			p.warnf("the volume %s has its own driver or options, so it may not be backed up", key)
		}
		v.External = false
		m.Volumes[key] = v
	}
	for _, key := range slices.Sorted(maps.Keys(m.Networks)) {
		network := m.Networks[key]
		if network.External {
			p.warnf("the external network %s is created in the guest, so it does not reach other projects; "+
				"to connect their services, combine them into one project with include", key)
		}
		network.External = false // Nothing else in the guest would create it.
		m.Networks[key] = network
	}
	return nil
}

// translateMounts gives each mount of a service a source in the guest.
func (p *Project) translateMounts(c *types.ServiceConfig, s *service) (err error) {
	shared := s.replicas > 1 || len(c.VolumesFrom) > 0
	if s.replicas > 1 {
		p.warnf("the service %s has several containers, so a move does not keep their anonymous volumes", c.Name)
	}
	targets, sources := []string{}, []string{}
	for i := range c.Volumes {
		v := &c.Volumes[i]
		targets = append(targets, path.Clean(v.Target))
		switch {
		case v.Type == types.VolumeTypeBind:
			use, required := readWrite, v.Bind == nil || !bool(v.Bind.CreateHostPath)
			if v.ReadOnly {
				use = readOnly
			}
			if v.Source, err = p.place("service "+c.Name, v.Source, use, required); err != nil {
				return err
			}
			sources = append(sources, v.Source)
		case v.Type == types.VolumeTypeVolume && v.Source == "" && s.replicas <= 1:
			v.Source = project.AnonymousVolume(c.Name, path.Clean(v.Target))
			p.model.Volumes[v.Source] = types.VolumeConfig{Name: v.Source}
		case v.Type != types.VolumeTypeVolume && v.Type != types.VolumeTypeTmpfs:
			return fmt.Errorf("the guest cannot mount %s, whose type is %s: use bind, volume or tmpfs", v.Target, v.Type)
		}
	}
	for _, mount := range c.Tmpfs {
		target, _, _ := strings.Cut(mount, ":")
		targets = append(targets, path.Clean(target))
	}
	if !shared {
		s.targets = targets
	}
	files, err := p.placeFiles(c)
	for _, source := range append(sources, files...) {
		if below, found := strings.CutPrefix(source, root+"/"); found {
			s.uploads = append(s.uploads, below)
		}
	}
	return err
}

// placeFiles translates the secrets and configs of a service, and returns their files in the guest.
func (p *Project) placeFiles(c *types.ServiceConfig) (files []string, _ error) {
	for i := range c.Secrets {
		ref := (*types.FileReferenceConfig)(&c.Secrets[i])
		object, err := p.placeFile("secret", c.Name, ref, types.FileObjectConfig(p.declared.Secrets[ref.Source]))
		if err != nil {
			return nil, err
		}
		p.model.Secrets[ref.Source], files = types.SecretConfig(object), append(files, object.File)
	}
	for i := range c.Configs {
		ref := (*types.FileReferenceConfig)(&c.Configs[i])
		object, err := p.placeFile("config", c.Name, ref, types.FileObjectConfig(p.declared.Configs[ref.Source]))
		if err != nil {
			return nil, err
		}
		p.model.Configs[ref.Source], files = types.ConfigObjConfig(object), append(files, object.File)
	}
	return files, nil
}

// placeFile turns a secret or a config into a file in the guest.
func (p *Project) placeFile(kind, service string, ref *types.FileReferenceConfig, o types.FileObjectConfig) (_ types.FileObjectConfig, err error) {
	name := ref.Source
	value, found := p.model.Environment[o.Environment]
	switch {
	case bool(o.External):
		return o, fmt.Errorf("the %s %s is external: give it a file", kind, name)
	case o.File != "":
		o.File, err = p.place(kind+" "+name, o.File, asFile, true)
		return o, err
	case o.Environment != "" && !found:
		return o, fmt.Errorf("the %s %s requires the variable %s: set it in .env or with --env-file", kind, name, o.Environment)
	case o.Environment != "":
		p.use(o.Environment, value, found)
	default:
		value = o.Content
	}
	inline := file("", 0o444, []byte(value))
	if ref.UID != "" || ref.GID != "" || ref.Mode != nil { // Compose applies them to such a file, so the service gets its own.
		if err := setAccess(&inline.header, ref); err != nil {
			return o, fmt.Errorf("the %s %s: %w", kind, name, err)
		}
		ref.Source, ref.Target = name+"."+service, cmp.Or(ref.Target, name)
	}
	below := "inline/" + kind + "-" + ref.Source
	p.uploads[below] = &upload{written: kind + " " + name, inline: inline}
	return types.FileObjectConfig{Name: o.Name, File: path.Join(root, below)}, nil
}

func setAccess(h *tar.Header, ref *types.FileReferenceConfig) error {
	uid, uidErr := strconv.ParseUint(cmp.Or(ref.UID, "0"), 10, 16)
	gid, gidErr := strconv.ParseUint(cmp.Or(ref.GID, "0"), 10, 16)
	if uidErr != nil || gidErr != nil {
		return fmt.Errorf("invalid uid %q or gid %q: use numbers up to %d", ref.UID, ref.GID, maxID)
	}
	if h.Uid, h.Gid = int(uid), int(gid); ref.Mode != nil {
		h.Mode = int64(*ref.Mode)
	}
	return nil
}

// usage is how a service uses the source of a mount.
type usage int

const (
	readWrite usage = iota
	readOnly
	// asFile is the usage of a secret or a config. No empty directory can stand in for it.
	asFile
)

// place returns the path in the guest for the source of a mount. The argument user names who mounts it.
func (p *Project) place(user, written string, use usage, required bool) (string, error) {
	below := p.uploadPath(written)
	if written == "" || strings.TrimSpace(written) != written || strings.ContainsFunc(written, unicode.IsControl) {
		return "", fmt.Errorf("invalid path %q: remove control characters and surrounding spaces, and set the variables that it contains", written)
	}
	if below == "" {
		return path.Clean(written), p.placeInGuest(user, path.Clean(written), use)
	}
	local := p.localPath(written)
	if isMissing(local) {
		misspelled := p.checkSpelling(written)
		switch {
		case misspelled != nil && (required || !p.earlier.hasMount(below)):
			return "", misspelled
		case misspelled != nil:
			p.warnf("%v; if you change the mount, its files in the guest remain in %s", misspelled, path.Join(root, below))
		case required:
			return "", fmt.Errorf("%s does not exist: create it, or remove the mount", written)
		case use != readWrite || strings.Contains(strings.TrimPrefix(filepath.Base(local), "."), "."):
			p.warnf("%s does not exist, so the %s gets an empty directory unless the guest already has that path", written, user)
		}
	}
	p.uploads[below] = &upload{written: written, local: local}
	return path.Join(root, below), nil
}

// isSystemPath reports whether a path of the guest cannot be a project's data.
func isSystemPath(dir string) bool {
	return v1alpha1.CheckDataPath(dir) != nil || project.Within(dir, "/var/log") || project.Within(dir, "/var/lib/docker") || project.Within(dockerVolumes, dir)
}

// placeInGuest checks an absolute path, and declares it as data if it can be backed up.
func (p *Project) placeInGuest(user, dir string, use usage) error {
	p.guestPaths.Insert(dir)
	system := isSystemPath(dir)
	showsSystem := project.IsSystemMount(dir) || slices.ContainsFunc(project.SystemMounts, func(own string) bool { return project.Within(own, dir) })
	info, err := os.Stat(dir)
	switch {
	case !path.IsAbs(dir) || project.Within(dir, root) || !system && err == nil && info.Mode().IsRegular() && !project.Within(dir, "/etc"):
		return fmt.Errorf("%s is not uploaded, because an absolute path refers to the guest: copy it into the project, and use a relative path", dir)
	case dir == "/etc/localtime" || dir == "/etc/timezone":
	case path.Base(dir) == "docker.sock":
		p.warnf("the %s controls Docker; if it updates containers, a move or a restart returns them to their pinned images", user)
	case system || use == asFile || use == readOnly && showsSystem || project.Within(dir, "/etc") && err == nil && !info.IsDir():
		p.warnf("the %s mounts the guest's own %s, which is not backed up", user, dir)
	default:
		if !p.earlier.sources.Has(dir) {
			p.warnf("the %s mounts the guest's own %s, which is backed up, and starts empty unless --import fills it", user, dir)
		}
		if p.directories.Insert(dir); use == readWrite {
			p.writtenDirectories.Insert(dir)
		}
	}
	return nil
}

// DataPaths returns the directories to back up. They cover the given ones, whose order they keep.
func (p *Project) DataPaths(earlier []string) []string {
	var all []string
	for _, dir := range slices.Concat(earlier, []string{root, dockerVolumes}, sets.List(p.directories)) {
		if !slices.ContainsFunc(all, func(outer string) bool { return project.Within(dir, outer) }) {
			all = append(slices.DeleteFunc(all, func(inner string) bool { return project.Within(inner, dir) }), dir)
		}
	}
	return all
}
