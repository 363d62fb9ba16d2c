//go:build linux

package runner

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/compose/docker"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// facts is what a plan must know about the guest.
type facts struct {
	volumes []docker.Volume
	// uploads has the state of each upload by its key.
	uploads map[string]uploadState
	// hasData says for the name of each of changedPlaces whether it has data.
	hasData map[string]bool
	// stuck names the services whose containers the update recreates because they have crashed.
	stuck []string
}

// describe returns the plan for the update from one revision to another, or why the update is impossible.
func describe(old, v *revision, f facts) (*project.Plan, error) {
	plan := &project.Plan{Changes: changes(old, v, f)}
	for _, key := range slices.Sorted(maps.Keys(v.Volumes)) {
		wanted := v.Volumes[key]
		switch state := stateOfVolume(wanted, f.volumes); {
		case state == volumeConflicts && old.id != v.id:
			return nil, fmt.Errorf("the volume %s has data, so its driver and driver_opts cannot change: undo that change, or give the volume "+
				"another name, with which it starts empty", key)
		case state == volumeConflicts:
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("the volume %s has data, so its driver and driver_opts do not apply", key))
		case state == volumeMatches && !maps.Equal(old.Volumes[key].Labels, wanted.Labels) && old.id != "":
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("the volume %s keeps its labels, because Docker cannot change them", key))
		}
	}
	for _, u := range v.uploads {
		if f.uploads[u.key] == uploadIsData {
			plan.Warnings = append(plan.Warnings, dataWarning(u.path))
		}
	}
	plan.Warnings = append(plan.Warnings, hiddenBuilds(old, v)...)
	for _, place := range abandoned(old, v) {
		if f.hasData[place.name()] {
			plan.LeftBehind = append(plan.LeftBehind, place.String())
		}
	}
	plan.Stranded = stranded(old, v, f.hasData)
	return plan, nil
}

// hiddenBuilds warns of the anonymous volumes that keep the files of an earlier build, as one for node_modules does.
func hiddenBuilds(old, v *revision) (warnings []string) {
	for _, s := range v.services {
		before := old.service(s.name)
		if before == nil || !project.IsBuilt(s.image) || old.pins[before.image] == v.pins[s.image] {
			continue
		}
		for _, m := range v.declaredMounts(s) {
			if m.volume == project.AnonymousVolume(s.name, m.target) && slices.Contains(before.mounts, m) {
				warnings = append(warnings, fmt.Sprintf("the service %s keeps its volume at %s, which hides the files that the new image has there. "+
					"If it has no data, run `kubectl infra compose %[3]s rm -sf %[1]s` and `kubectl infra exec %[3]s -- docker volume rm %[4]s`, and deploy again. "+
					"If it has data, you can ignore this warning.", s.name, m.target, v.name, m.volume))
			}
		}
	}
	return warnings
}

func changes(old, v *revision, f facts) (list []project.Change) {
	var recreated []string
	for _, s := range v.services {
		if before := old.service(s.name); before == nil {
			list = append(list, project.Change{Service: s.name, Action: project.Add, NewImage: v.shown(s)})
		} else if change := compare(old, v, before, s, f); change.Action != "" {
			list, recreated = append(list, change), append(recreated, s.name)
		}
	}
	dependents := v.dependents(recreated) // The guest's Compose recreates them too.
	for _, s := range v.services {
		switch {
		case old.service(s.name) == nil || slices.Contains(recreated, s.name):
		case dependents[s.name] != "":
			list = append(list, project.Change{Service: s.name, Action: project.Recreate, Dependency: dependents[s.name]})
		case s.replicas != old.service(s.name).replicas:
			list = append(list, project.Change{Service: s.name, Action: project.Scale})
		case s.migration && old.id != v.id:
			list = append(list, project.Change{Service: s.name, Action: project.Run})
		}
	}
	for _, s := range old.services {
		if v.service(s.name) == nil {
			list = append(list, project.Change{Service: s.name, Action: project.Remove})
		}
	}
	return list
}

// unchangedServices returns the services whose image, settings and uploads are the same in two revisions.
func unchangedServices(old, v *revision) (names []string) {
	f := facts{uploads: map[string]uploadState{}}
	for _, u := range v.uploads {
		if !slices.Contains(old.uploads, u) {
			f.uploads[u.key] = uploadOutdated
		}
	}
	for _, s := range v.services {
		if before := old.service(s.name); before != nil && compare(old, v, before, s, f).Action == "" {
			names = append(names, s.name)
		}
	}
	return names
}

// compare returns a change without an action if a service stays as it is.
func compare(old, v *revision, before, s *service, f facts) project.Change {
	c := project.Change{Service: s.name}
	switch oldPin, pin := old.pins[before.image], v.pins[s.image]; {
	case oldPin == pin:
	case before.image != s.image || project.IsBuilt(s.image):
		c.OldImage, c.NewImage = old.shown(before), v.shown(s)
	default:
		c.OldImage, c.NewImage = withDigest(s.image, oldPin), withDigest(s.image, pin)
	}
	was, _ := before.attributes["environment"].(map[string]any)
	is, _ := s.attributes["environment"].(map[string]any)
	c.Variables = differingKeys(was, is)
	c.Attributes = differingKeys(old.effective(before), v.effective(s))
	for _, u := range v.uploads {
		if f.uploads[u.key] == uploadOutdated && slices.Contains(s.uploads, u.key) {
			c.Files = append(c.Files, u.path)
		}
	}
	switch {
	case c.NewImage != "" || len(c.Variables)+len(c.Attributes)+len(c.Files) > 0:
		c.Action = project.Recreate
	case slices.Contains(f.stuck, s.name):
		c.Action, c.Crashed = project.Recreate, true
	}
	return c
}

// shown returns a service's image for a user, to whom the hash of a build's inputs means nothing.
func (v *revision) shown(s *service) string {
	if !project.IsBuilt(s.image) {
		return s.image
	}
	return fmt.Sprintf("built (%.12s)", cmp.Or(strings.TrimPrefix(v.pins[s.image], "sha256:"), "new"))
}

func withDigest(image, pin string) string {
	if _, digest, found := strings.Cut(pin, "@sha256:"); found {
		return fmt.Sprintf("%s (%.12s)", image, digest)
	}
	return image + " (newest)"
}

// effective returns a service's attributes with the resources to which they refer, and without those that a
// change describes separately.
func (v *revision) effective(s *service) map[string]any {
	attributes := maps.Clone(s.attributes)
	delete(attributes, "image")
	delete(attributes, "environment")
	delete(attributes, "scale")
	deploy, _ := s.attributes["deploy"].(map[string]any)
	for _, key := range []string{"resources", "restart_policy", "labels"} {
		attributes["deploy."+key] = deploy[key]
	}
	delete(attributes, "deploy")
	add := func(attribute string, resource any) { attributes[attribute] = []any{attributes[attribute], resource} }
	for _, m := range s.Volumes {
		resource := v.Volumes[m.Source]
		add("volumes", fmt.Sprint(resource.Name, resource.Driver, resource.DriverOpts))
	}
	for _, key := range slices.Sorted(maps.Keys(s.Networks)) {
		add("networks", v.Networks[key])
	}
	for _, ref := range s.Secrets {
		add("secrets", v.Secrets[ref.Source])
	}
	for _, ref := range s.Configs {
		add("configs", v.Configs[ref.Source])
	}
	return attributes
}

func differingKeys(a, b map[string]any) (differing []string) {
	keys := slices.Concat(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		first, inFirst := a[key]
		if second, inSecond := b[key]; inFirst != inSecond || !reflect.DeepEqual(first, second) {
			differing = append(differing, key)
		}
	}
	return differing
}
