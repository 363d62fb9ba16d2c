package compose

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
)

// allProfiles selects every profile.
const allProfiles = "*"

// checkProfiles refuses a profile that no service has.
func (p *Project) checkProfiles() error {
	existing := sets.New(p.model.AllServices().GetProfiles()...)
	for _, profile := range p.profiles {
		if profile != allProfiles && !existing.Has(profile) {
			return fmt.Errorf("no service has the profile %q: use one of [%s]", profile, strings.Join(sets.List(existing), " "))
		}
	}
	return nil
}

// keepProfiles activates the profiles of the deployed revision that still exist.
func (p *Project) keepProfiles(deployed *Bundle) (err error) {
	all := p.model.AllServices()
	profiles := sets.New(deployed.Profiles...)
	if deployed.Format == 0 { // Such an archive has only the services that its profiles have selected.
		for _, name := range deployed.running {
			if own := all[name].Profiles; len(own) > 0 && !profiles.HasAny(own...) {
				profiles.Insert(own[0])
			}
		}
	}
	existing := append(all.GetProfiles(), allProfiles)
	p.profiles = slices.DeleteFunc(sets.List(profiles), func(profile string) bool { return !slices.Contains(existing, profile) })
	p.model, err = p.model.WithProfiles(p.profiles)
	return err
}
