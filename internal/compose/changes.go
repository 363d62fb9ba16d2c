package compose

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// This file compares a project with the revision that Options.Deployed has returned.

// program returns the name of a service's image without its registry and its tag, or "" if that image is built.
func (s *service) program() string {
	if name := reference.FamiliarName(s.image); name != project.BuiltRepository {
		return path.Base(name)
	}
	return ""
}

// noteBuiltProgram records what identifies a built image after its service is renamed. Its name may be empty.
func (p *Project) noteBuiltProgram(image string, dockerfile []byte) {
	p.builtPrograms.Insert(project.Digest(dockerfile)[:16])
	if named, err := reference.ParseNormalizedNamed(image); err == nil {
		p.builtPrograms.Insert(path.Base(reference.FamiliarName(named)))
	}
}

// DeployedServices returns the names of the services in the deployed revision.
func (p *Project) DeployedServices() []string { return p.earlier.Services }

// IsAnother reports whether no service name, image name or volume of the deployed revision remains.
func (p *Project) IsAnother() bool {
	before := sets.New(p.earlier.BuiltPrograms...).Insert(slices.Collect(maps.Values(p.earlier.programs))...)
	now := p.builtPrograms.Clone()
	for _, s := range p.services {
		now.Insert(s.program())
	}
	for _, v := range p.model.Volumes {
		if slices.Contains(slices.Collect(maps.Values(p.earlier.volumes)), v.Name) {
			return false
		}
	}
	unknownBuild := p.earlier.builds && len(p.earlier.BuiltPrograms) == 0 && len(p.Builds) > 0 // c55998ae has recorded none.
	return len(p.earlier.Services) > 0 && !sets.KeySet(p.model.Services).HasAny(p.earlier.Services...) && before.Intersection(now).Len() == 0 && !unknownBuild
}

// Differences describes why the project may be another application, although something remains. Many projects have a service
// with a name such as web.
func (p *Project) Differences() (list []string) {
	removed := sets.New(p.earlier.Services...).Difference(sets.KeySet(p.model.Services))
	if kept := len(p.earlier.Services) - removed.Len(); kept < len(p.model.Services) && kept <= removed.Len() {
		for _, name := range sets.List(removed) {
			list = append(list, "the service "+name+" is removed")
		}
	}
	for _, s := range p.services {
		was, is := p.earlier.programs[s.name], s.program()
		if was != "" && is != "" && was != is {
			list = append(list, fmt.Sprintf("the service %s runs %s instead of %s", s.name, is, was))
		}
	}
	return list
}

// LostVariables returns the variables that the project still uses, that had a value in the deployed revision, and that are now unset
// or empty. It includes those of an env_file, and all that such a file has set if it is now missing or blank. It omits
// a value that a commit has removed, because Git still has it.
func (p *Project) LostVariables() []string {
	lost := sets.New[string]()
	for _, name := range p.earlier.Variables {
		value, used := p.variables[name]
		hadValue := p.earlier.Format == 0 && value == nil || slices.Contains(p.earlier.Filled, name)
		if used && hadValue && ptr.Deref(value, "") == "" && !p.isEmptiedByCommit(projectScope, name) {
			lost.Insert(name)
		}
	}
	for _, s := range p.services {
		before, now := p.earlier.services[s.name].Environment, p.model.Services[s.name].Environment
		for name := range s.fromFiles {
			if ptr.Deref(before[name], "") != "" && ptr.Deref(now[name], "") == "" && !p.isEmptiedByCommit(s.name, name) {
				lost.Insert(name)
			}
		}
		for file, names := range p.envFiles[s.name] {
			for _, name := range p.earlier.EnvFiles[s.name][file] {
				was, is := unescape(ptr.Deref(before[name], "")), ptr.Deref(now[name], "")
				replaced := was != "" && was != is && (is == "" || s.fromFiles.Has(name)) // Another file may have a default.
				if len(names) == 0 && replaced && !p.isStillCommitted(s.name, name) {
					lost.Insert(name)
				}
			}
		}
	}
	return sets.List(lost)
}

// unescape returns the value that a string in compose.json stands for.
func unescape(value string) string { return strings.ReplaceAll(value, "$$", "$") }

// DisplacedVolumes returns the services that no longer mount a volume of the deployed revision, if no other service does either.
// It omits a service that has one of the imported volumes in its place. Only a guest knows whether a volume has data.
func (p *Project) DisplacedVolumes(imported []project.Target) (list []project.Stranded) {
	mounted := sets.New[string]()
	for _, key := range p.mountedVolumes() {
		mounted.Insert(p.model.Volumes[key].Name)
	}
	for _, s := range p.services {
		for _, old := range p.earlier.services[s.name].Volumes {
			isImported := func(v types.ServiceVolumeConfig) bool {
				return v.Target == old.Target && slices.ContainsFunc(imported, func(t project.Target) bool { return t.Name() == v.Source })
			}
			if name := p.earlier.volumes[old.Source]; name != "" && !mounted.Has(name) && !slices.ContainsFunc(p.model.Services[s.name].Volumes, isImported) {
				list = append(list, project.Stranded{Service: s.name, Message: fmt.Sprintf(
					"the service %s would start without any data that it has kept at %s, which stays in the volume %s: to keep using it, mount that volume again",
					s.name, old.Target, old.Source)})
			}
		}
	}
	return list
}

// NewExternalVolumes returns the external volumes that an active service mounts, and that none mounted in the deployed revision.
func (p *Project) NewExternalVolumes() (list []project.Target) {
	for _, key := range sets.List(p.externalVolumes) {
		mounts := func(s service) bool {
			return slices.ContainsFunc(p.model.Services[s.name].Volumes, func(v types.ServiceVolumeConfig) bool { return v.Source == key })
		}
		if name := p.model.Volumes[key].Name; slices.ContainsFunc(p.services, mounts) && !p.earlier.mountedVolumes.Has(name) {
			list = append(list, project.Target{Volume: name, VolumeKey: key})
		}
	}
	return list
}
