package compose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"
	"k8s.io/apimachinery/pkg/util/sets"
)

// service is what the runner must know about a service.
type service struct {
	name     string
	oneShot  bool
	replicas int
	image    reference.Named
	platform string
	// alwaysPulled is true if the pull_policy is always, or an interval such as daily.
	alwaysPulled bool
	// targets are the paths at which the service mounts something. It is nil if the service has several containers,
	// or if only the runner knows which volumes it inherits.
	targets []string
	// uploads are the paths below root that the service mounts.
	uploads []string
	// fromFiles names the variables that only its env_file sets.
	fromFiles sets.Set[string]
}

// Port is a TCP port that a service publishes in the guest.
type Port struct {
	Service string
	Number  int32
	// Loopback is true if only a route or a forwarded port can reach it.
	Loopback bool
}

const sshPort = 22

var platformPattern = regexp.MustCompile(`^[\w./-]*$`)

// translate rewrites the project for the guest.
func (p *Project) translate() error {
	m := p.model
	switch {
	case len(m.Services) == 0:
		return errors.New("no service is enabled: add one, or select a profile with --profile")
	case len(m.Jobs)+len(m.Models) > 0:
		return errors.New("the guest's Compose knows neither jobs nor models: remove them")
	}
	if err := p.planBuilds(); err != nil {
		return err
	}
	if err := p.translateResources(); err != nil {
		return err
	}
	p.declared.Secrets, p.declared.Configs = maps.Clone(m.Secrets), maps.Clone(m.Configs)
	p.warnOfGracePeriods()
	translated := types.Services{}
	for _, name := range m.ServiceNames() {
		config, s, err := p.translateService(m.Services[name])
		if err == nil {
			err = p.addPorts(&config)
		}
		if err != nil {
			return fmt.Errorf("service %s: %w", name, err)
		}
		config.Profiles = nil
		translated[name], p.services = config, append(p.services, s)
	}
	// The services of other profiles remain available to `compose run`.
	for _, name := range slices.Sorted(maps.Keys(m.DisabledServices)) {
		if config, _, err := p.translateService(m.DisabledServices[name]); err != nil {
			p.warnf("the service %s, whose profile is not active, is left out: %v", name, err)
		} else {
			translated[name] = config
		}
	}
	m.Name, m.Services, m.Extensions = loader.NormalizeProjectName(p.Name), translated, nil
	p.warnOfPublicPorts()
	_, err := encode(m)
	return err
}

func (p *Project) translateService(c types.ServiceConfig) (types.ServiceConfig, service, error) {
	s := service{name: c.Name, oneShot: p.isOneShot(&c), replicas: c.GetScale(), platform: c.Platform}
	var err error
	built := p.builtImages[c.Name]
	if built == "" && (c.Build == nil || p.isBuilt(&c)) { // The service may share the image of another one.
		built = p.builtImages[p.builderOf(c.Image)]
	}
	switch {
	case !platformPattern.MatchString(c.Platform):
		return c, s, fmt.Errorf("invalid platform %q: use a value such as linux/amd64", c.Platform)
	case built != "":
		c.Image, c.PullPolicy = built, ""
	case p.isBuilt(&c):
		return c, s, errors.New("its image is built only if its profile is active")
	case c.PullPolicy == types.PullPolicyBuild || c.PullPolicy == types.PullPolicyNever:
		return c, s, fmt.Errorf("no service builds its image: add a build, or push the image to a registry, and remove pull_policy: %s", c.PullPolicy)
	case c.Build != nil:
		p.warnf("the service %s is not built: the guest pulls %s; to build it instead, add --build", c.Name, c.Image)
	}
	if s.image, err = reference.ParseNormalizedNamed(c.Image); err != nil {
		return c, s, fmt.Errorf("invalid image %q: use NAME:TAG, and set the variables that it contains", c.Image)
	}
	s.image = reference.TagNameOnly(s.image)
	s.alwaysPulled = !slices.Contains([]string{"", types.PullPolicyMissing, types.PullPolicyIfNotPresent}, c.PullPolicy)
	c.Build, c.Develop, c.PullPolicy, c.PullRefreshAfter = nil, nil, "", ""
	boundLog(c.Logging)
	declared := sets.KeySet(c.Environment)
	if c, err = p.resolveFiles(c); err != nil {
		return c, s, err
	}
	s.fromFiles = sets.KeySet(c.Environment).Difference(declared)
	if err := p.translateMounts(&c, &s); err != nil {
		return c, s, err
	}
	_, err = encode(&types.Project{Services: types.Services{c.Name: c}})
	return c, s, err
}

// AlwaysPulled returns the images that each deploy must pull, because the pull_policy of an active service asks for that.
func (p *Project) AlwaysPulled() []string {
	images := sets.New[string]()
	for _, s := range p.services {
		if s.alwaysPulled {
			images.Insert(reference.FamiliarString(s.image))
		}
	}
	return sets.List(images)
}

// boundLog limits a log that Docker would keep for ever. The guest's default driver is local, which has limits.
func boundLog(l *types.LoggingConfig) {
	if l == nil || !slices.Contains([]string{"", "local", "json-file"}, l.Driver) {
		return
	}
	if l.Options == nil {
		l.Options = types.Options{}
	}
	if size := l.Options["max-size"]; size == "" && l.Driver == "json-file" || size == "-1" {
		l.Options["max-size"], l.Options["max-file"] = "10m", cmp.Or(l.Options["max-file"], "3")
	}
	if l.Driver != "json-file" && l.Options["max-file"] == "1" { // That driver compresses, which requires a second file.
		l.Options["compress"] = "false"
	}
}

// isOneShot reports whether a service that has exited with code 0 has succeeded. A server that was
// stopped also has that code, so every sign of a server counts.
func (p *Project) isOneShot(c *types.ServiceConfig) bool {
	required := false
	for _, other := range p.model.Services {
		if d, found := other.DependsOn[c.Name]; d.Condition == types.ServiceConditionCompletedSuccessfully {
			return true
		} else if found {
			required = true
		}
	}
	switch {
	case len(c.Ports)+len(c.Expose) > 0:
		return false
	case c.Restart == "":
		return !required && c.HealthCheck == nil && len(c.Command)+len(c.Entrypoint) > 0
	}
	return c.Restart == types.RestartPolicyNo || strings.HasPrefix(c.Restart, types.RestartPolicyOnFailure)
}

func (p *Project) addPorts(c *types.ServiceConfig) error {
	if c.NetworkMode == "host" {
		p.UsesHostNetwork = true
		p.warnf("the service %s uses the guest's network, so its ports are not listed", c.Name)
	}
	for _, port := range c.Ports {
		number, err := strconv.ParseUint(port.Published, 10, 16)
		taken := slices.IndexFunc(p.Ports, func(other Port) bool { return other.Number == int32(number) })
		switch {
		case port.Protocol != "" && port.Protocol != "tcp":
			p.warnf("the %s ports of the service %s cannot be reached from outside the guest, because only TCP can be published", strings.ToUpper(port.Protocol), c.Name)
		case err != nil || number == 0:
			p.warnf("Docker publishes port %d of the service %s at a port that changes; to expose it, write %[1]d:%[1]d", port.Target, c.Name)
		case number == sshPort:
			return fmt.Errorf("port 22 of the guest is for logins: publish another one, as in 2222:%d", port.Target)
		case taken < 0:
			p.Ports = append(p.Ports, Port{Service: c.Name, Number: int32(number), Loopback: net.ParseIP(port.HostIP).IsLoopback()})
		case p.Ports[taken].Service != c.Name && port.HostIP == "":
			return fmt.Errorf("the service %s also publishes port %d: choose another one", p.Ports[taken].Service, number)
		}
	}
	return nil
}
