package compose

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// This file compares a project with the revision that Options.Deployed has returned.

// programOf returns the name of an image without its registry and its tag. A built image has only the hash of its inputs.
func programOf(image, repository string) string {
	if repository == project.BuiltRepository {
		return image
	}
	return path.Base(repository)
}

func (s *service) program() string {
	return programOf(reference.FamiliarString(s.image), reference.FamiliarName(s.image))
}

// DeployedServices returns the names of the services in the deployed revision.
func (p *Project) DeployedServices() []string { return p.earlier.Services }

// IsAnother reports whether no service name, image name or volume of the deployed revision remains.
func (p *Project) IsAnother() bool {
	programs := sets.New(slices.Collect(maps.Values(p.earlier.programs))...)
	for _, v := range p.model.Volumes {
		if p.earlier.volumes.Has(v.Name) {
			return false
		}
	}
	return len(p.earlier.Services) > 0 && !sets.KeySet(p.model.Services).HasAny(p.earlier.Services...) &&
		!slices.ContainsFunc(p.services, func(s service) bool { return programs.Has(s.program()) })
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
		if was != "" && was != is && !project.IsBuilt(was) && !project.IsBuilt(is) {
			list = append(list, fmt.Sprintf("the service %s runs %s instead of %s", s.name, is, was))
		}
	}
	return list
}

// LostVariables returns the variables that the project still uses, that had a value in the deployed revision, and that are now unset
// or empty. It includes those of an env_file, and all variables that a service loses because such a file is now missing or blank.
func (p *Project) LostVariables() []string {
	lost := sets.New[string]()
	for _, name := range p.earlier.Variables {
		value, used := p.variables[name]
		hadValue := p.earlier.Format == 0 && value == nil || slices.Contains(p.earlier.Filled, name)
		if used && hadValue && ptr.Deref(value, "") == "" {
			lost.Insert(name)
		}
	}
	for _, s := range p.services {
		lostFile := p.blankFiles[s.name] > p.earlier.BlankFiles[s.name]
		for name, was := range p.earlier.services[s.name].Environment {
			is, remains := p.model.Services[s.name].Environment[name]
			if ptr.Deref(was, "") != "" && ptr.Deref(is, "") == "" && (s.fromFiles.Has(name) || !remains && lostFile) {
				lost.Insert(name)
			}
		}
	}
	return sets.List(lost)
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
