package compose

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/textfile"
)

// buildAttributes lists the attributes of build that apply, or that do not affect the image in the guest.
const buildAttributes = `additional_contexts args context dockerfile dockerfile_inline extra_hosts labels network no_cache no_cache_filter
	platforms pull secrets shm_size target   cache_from cache_to provenance sbom tags`

// isBuilt reports whether the guest builds a service's image, rather than pulls it.
func (p *Project) isBuilt(c *types.ServiceConfig) bool {
	switch {
	case c.Build == nil:
		return false
	case c.Image == "" || p.buildsAll || c.PullPolicy == types.PullPolicyBuild || c.PullPolicy == types.PullPolicyNever:
		return true
	}
	return !strings.Contains(c.Image, "/") && !slices.Contains(p.pulledBefore, c.Name)
}

// localName returns the name that Compose would give a service's image on the user's computer.
func (p *Project) localName(c *types.ServiceConfig) string {
	return familiarName(cmp.Or(c.Image, p.model.Name+"-"+c.Name))
}

// familiarName returns the short form of an image's name, or "" if it is invalid.
func familiarName(image string) string {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return ""
	}
	return strings.TrimSuffix(reference.FamiliarString(named), ":latest")
}

// builderOf returns the active service that builds an image, or "".
func (p *Project) builderOf(image string) string {
	for _, name := range p.model.ServiceNames() {
		if c := p.model.Services[name]; p.isBuilt(&c) && familiarName(image) != "" && p.localName(&c) == familiarName(image) {
			return name
		}
	}
	return ""
}

// planBuilds fills Project.Builds, and gives each built image the hash of its inputs as its name.
func (p *Project) planBuilds() error {
	drafts := map[string]*project.Build{}
	for _, name := range p.model.ServiceNames() {
		if c := p.model.Services[name]; p.isBuilt(&c) {
			var err error
			if drafts[name], err = p.describeBuild(&c); err != nil {
				return fmt.Errorf("service %s: %w", name, err)
			}
			p.warnOfDevelopment(&c)
			p.noteBuiltProgram(c.Image, drafts[name].Dockerfile)
		}
	}
	if err := p.readContexts(); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(drafts)) {
		if err := p.nameBuild(drafts, name, nil); err != nil {
			return err
		}
	}
	return nil
}

// nameBuild adds a build after those of its base images. The last argument lists the builds that wait for it.
func (p *Project) nameBuild(drafts map[string]*project.Build, service string, waiting []string) error {
	b := drafts[service]
	switch {
	case slices.Contains(waiting, service):
		return fmt.Errorf("the builds of %s use each other's images: remove that cycle", strings.Join(waiting, ", "))
	case b == nil && p.model.DisabledServices[service].Build != nil:
		return fmt.Errorf("service %s: additional_contexts names the service %s, whose profile is not active: "+
			"to build it without running it, replace its profiles with scale: 0", waiting[len(waiting)-1], service)
	case b == nil:
		return fmt.Errorf("service %s: additional_contexts names the service %s, which is not built: give it a build", waiting[len(waiting)-1], service)
	case b.Image != "":
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(b.Images)) {
		if base, built := strings.CutPrefix(b.Images[name], types.ServicePrefix); built {
			if err := p.nameBuild(drafts, base, append(waiting, service)); err != nil {
				return err
			}
			b.Images[name] = drafts[base].Image
		}
	}
	inputs, files := *b, map[string][]string{}
	inputs.Secrets, inputs.Bases = nil, nil
	for _, key := range append(slices.Collect(maps.Values(b.Contexts)), b.Context) {
		files[key] = p.contexts[key].digests()
	}
	text, err := json.Marshal([]any{inputs, files, slices.Sorted(maps.Keys(b.Secrets))})
	if err != nil {
		return err
	}
	b.Image, b.Service = project.BuiltRepository+":"+project.Digest(text)[:32], service
	if p.builtImages[service] = b.Image; !slices.ContainsFunc(p.Builds, func(other project.Build) bool { return other.Image == b.Image }) {
		p.Builds = append(p.Builds, *b)
	}
	return nil
}

func (p *Project) describeBuild(c *types.ServiceConfig) (_ *project.Build, err error) {
	config := c.Build
	if err := checkBuildAttributes(config); err != nil {
		return nil, err
	}
	b := &project.Build{Dockerfile: []byte(config.DockerfileInline), Platforms: config.Platforms, Contexts: map[string]string{}, Images: map[string]string{}}
	if c.Platform != "" {
		b.Platforms = []string{c.Platform}
	}
	var dockerfile string
	if config.DockerfileInline == "" {
		dockerfile = p.findDockerfile(config)
	}
	main, err := p.context(cmp.Or(config.Context, "."), dockerfile)
	if err != nil {
		return nil, err
	}
	if b.Context = main.Key; dockerfile != "" {
		if b.Dockerfile, err = textfile.Read(dockerfile); err != nil {
			return nil, fmt.Errorf("%w; correct build.dockerfile, which is relative to the context", err)
		}
	}
	args := config.Args.Resolve(p.model.Environment.Resolve).RemoveEmpty().ToMapping()
	b.Flags = buildFlags(config, args)
	if err := p.addContexts(b, c, args); err != nil {
		return nil, err
	}
	b.Secrets, err = p.buildSecrets(config)
	return b, err
}

func checkBuildAttributes(config *types.BuildConfig) error {
	var set object
	if text, err := json.Marshal(config); err != nil || json.Unmarshal(text, &set) != nil {
		return errors.New("build is invalid")
	}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		if !slices.Contains(strings.Fields(buildAttributes), key) {
			return fmt.Errorf("the guest does not support build.%s: remove it", key)
		}
	}
	if !slices.Contains([]string{"", "default", "host", "none"}, config.Network) {
		return fmt.Errorf("the guest does not support build.network %q: use default, host or none", config.Network)
	}
	return nil
}

func (p *Project) findDockerfile(config *types.BuildConfig) string {
	name := cmp.Or(config.Dockerfile, "Dockerfile")
	if filepath.IsAbs(name) {
		return name
	}
	file := filepath.Join(p.localPath(config.Context), name)
	if isMissing(file) { // The name may have been written on Windows.
		file = filepath.Join(p.localPath(config.Context), strings.ReplaceAll(name, `\`, "/"))
	}
	lower := filepath.Join(filepath.Dir(file), "dockerfile") // Docker also accepts this name.
	if _, err := os.Stat(file); err != nil && filepath.Base(file) == "Dockerfile" {
		if _, err := os.Stat(lower); err == nil {
			return lower
		}
	}
	return file
}

func buildFlags(config *types.BuildConfig, args types.Mapping) (flags []string) {
	add := func(flag string, values ...string) {
		for _, value := range slices.Sorted(slices.Values(values)) {
			if value != "" {
				flags = append(flags, "--"+flag+"="+value)
			}
		}
	}
	add("build-arg", args.Values()...)
	add("label", config.Labels.AsList()...)
	add("add-host", config.ExtraHosts.AsList(":")...)
	add("no-cache-filter", config.NoCacheFilter...)
	add("target", config.Target)
	add("network", config.Network)
	if config.ShmSize > 0 {
		add("shm-size", fmt.Sprint(int64(config.ShmSize)))
	}
	if config.NoCache {
		add("no-cache", "true")
	}
	if config.Pull {
		add("pull", "true")
	}
	return flags
}

// addContexts adds the additional contexts, and the base images that other services build.
func (p *Project) addContexts(b *project.Build, c *types.ServiceConfig, args types.Mapping) error {
	for _, image := range baseImages(b.Dockerfile, args) {
		if builder := p.builderOf(image); builder != "" && builder != c.Name {
			b.Images[familiarName(image)] = types.ServicePrefix + builder
		} else {
			p.baseImages, b.Bases = append(p.baseImages, image), append(b.Bases, image)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Build.AdditionalContexts)) {
		source := c.Build.AdditionalContexts[name]
		if image, isImage := strings.CutPrefix(source, "docker-image://"); isImage || strings.HasPrefix(source, types.ServicePrefix) {
			b.Images[name], p.baseImages = image, append(p.baseImages, image)
			continue
		}
		added, err := p.context(source, "")
		if err != nil {
			return fmt.Errorf("additional_contexts.%s: %w", name, err)
		}
		b.Contexts[name] = added.Key
	}
	return nil
}

// buildSecrets adds nothing to Project.values, which are part of the archive.
func (p *Project) buildSecrets(config *types.BuildConfig) (_ map[string][]byte, err error) {
	values := map[string][]byte{}
	for _, ref := range config.Secrets {
		secret, id := p.model.Secrets[ref.Source], cmp.Or(ref.Target, ref.Source)
		value, found := p.model.Environment[secret.Environment]
		switch {
		case secret.File != "":
			if values[id], err = textfile.Read(p.localPath(secret.File)); err != nil {
				return nil, fmt.Errorf("the secret %s: %w", ref.Source, err)
			}
		case secret.Environment != "" && !found:
			return nil, fmt.Errorf("the secret %s requires the variable %s: set it in .env or with --env-file", ref.Source, secret.Environment)
		case secret.Environment != "":
			values[id] = []byte(value)
		default:
			return nil, fmt.Errorf("the secret %s of a build needs a file or an environment", ref.Source)
		}
	}
	return values, nil
}

// warnOfDevelopment names a writable mount of the sources, which hides those in the image.
func (p *Project) warnOfDevelopment(c *types.ServiceConfig) {
	context := p.uploadPath(cmp.Or(c.Build.Context, "."))
	for _, v := range c.Volumes {
		if v.Type != types.VolumeTypeBind || v.ReadOnly || context == "" || p.uploadPath(v.Source) != context {
			continue
		}
		remedy := "remove the mount"
		if last := p.files[len(p.files)-1]; len(p.files) > 1 && bytes.Contains(last.Content, []byte(v.Target)) {
			remedy = fmt.Sprintf("the mount comes from %s, so leave that file out with -f %s", filepath.Base(last.Filename), filepath.Base(p.files[0].Filename))
		}
		p.warnf("the service %s builds %s and also mounts it, which is a setup for development: the mount hides the image's files, "+
			"and no update replaces it once the service has written to it; %s", c.Name, v.Source, remedy)
	}
}
