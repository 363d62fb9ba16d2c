package userdata

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// cloudConfig adds the merged #cloud-config parts to the plan.
func (p *parser) cloudConfig() error {
	if p.config == nil {
		return nil
	}
	plan := &p.plan
	var hostname, fqdn string
	preferFQDN := false

	known := fields{
		"hostname":                  setText(&hostname),
		"fqdn":                      setText(&fqdn),
		"prefer_fqdn_over_hostname": setBool(&preferFQDN),
		"manage_etc_hosts":          ignore, // the guest's own name is always in /etc/hosts
		"timezone":                  setText(&plan.Timezone),
		"groups":                    p.groups,
		"users":                     p.users,
		"ssh_authorized_keys":       setTexts(&plan.AuthorizedKeys),
		"disable_root":              p.only(false),
		"ssh_pwauth":                p.only(false),
		"write_files":               p.files,
		"packages":                  p.packages,
		"package_update":            setBool(&plan.Packages.Update),
		"apt_update":                setBool(&plan.Packages.Update),
		"package_upgrade":           setBool(&plan.Packages.Upgrade),
		"apt_upgrade":               setBool(&plan.Packages.Upgrade),
		"bootcmd":                   p.setCommands(&plan.BootCommands),
		"runcmd":                    p.runCommands,
		"final_message":             setText(&plan.FinalMessage),
		"power_state":               p.power,
	}
	for _, e := range p.config.entries { // in cloud-init, an invalid value fails only its own module
		if err := p.skip(p.read(&mapping{entries: []entry{e}}, "", known)); err != nil {
			return err
		}
	}
	return p.skip(p.names(hostname, fqdn, preferFQDN))
}

func ignore(*yaml.Node, string) error { return nil }

// The method named only returns a reader for a boolean key. The agent supports just one of the
// key's two values, and the argument gives that value. The reader reports the opposite value as
// unsupported.
func (p *parser) only(position bool) func(*yaml.Node, string) error {
	return func(node *yaml.Node, path string) error {
		value, err := boolean(node, path)
		if err == nil && value != position {
			p.unsupported("%s", path)
		}
		return err
	}
}

// names derives the plan's hostname and FQDN from the hostname and fqdn keys, as
// cloud-init does.
func (p *parser) names(hostname, fqdn string, preferFQDN bool) error {
	if fqdn == "" && strings.Contains(hostname, ".") {
		fqdn, hostname = hostname, ""
	}
	if hostname == "" {
		hostname, _, _ = strings.Cut(fqdn, ".")
	}
	if preferFQDN && fqdn != "" {
		hostname = fqdn
	}
	for _, name := range []string{hostname, fqdn} {
		if !ValidHostname(name) {
			return unusable("hostname or fqdn is invalid: use at most 64 letters, digits, hyphens, periods and underscores")
		}
	}
	p.plan.Hostname, p.plan.FQDN = hostname, fqdn
	return nil
}

// ValidHostname reports whether a name is safe to use as the kernel's hostname and in /etc/hosts.
// The empty name is valid, and means that no hostname is set.
func ValidHostname(name string) bool {
	return len(name) <= 64 && !strings.HasPrefix(name, "-") && !strings.HasPrefix(name, ".") &&
		!strings.ContainsFunc(name, func(r rune) bool {
			return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-._", r))
		})
}

// commands reads a list of commands. Each command is a shell line, or a list of a program and its
// arguments.
func (p *parser) commands(node *yaml.Node, path string) ([]Command, error) {
	list, err := items(node, path, false)
	if err != nil {
		return nil, err
	}
	var all []Command
	for i, item := range list {
		item = resolve(item)
		at := indexed(path, i)
		if item.Kind != yaml.SequenceNode {
			line, err := text(item, at)
			if err != nil {
				return nil, err
			}
			all = append(all, Command{item.Line, line})
			continue
		}
		args := make([]string, len(item.Content))
		for i := range args {
			if args[i], err = p.argument(item.Content[i], at); err != nil {
				return nil, err
			}
			if err := p.budget.spend(3*strings.Count(args[i], "'"), 0); err != nil { // the bytes that quoting adds
				return nil, unusable("%s, line %d: %w", at, item.Line, err)
			}
			args[i] = "'" + strings.ReplaceAll(args[i], "'", `'\''`) + "'"
		}
		all = append(all, Command{item.Line, strings.Join(args, " ")})
	}
	return all, nil
}

func (p *parser) setCommands(to *[]Command) func(*yaml.Node, string) error {
	return func(node *yaml.Node, path string) (err error) { *to, err = p.commands(node, path); return err }
}

// runCommands adds runcmd to the plan as one of the scripts, as cloud-init does.
func (p *parser) runCommands(node *yaml.Node, path string) error {
	list, err := p.commands(node, path)
	if err == nil && len(list) > 0 {
		p.script(Script{Name: path, Commands: list})
	}
	return err
}

func (p *parser) packages(node *yaml.Node, path string) error {
	list, err := items(node, path, true)
	if err != nil {
		return err
	}
	for i, item := range list {
		item = resolve(item)
		if item.Kind == yaml.MappingNode { // a list for a specific package manager
			p.unsupported("%s", indexed(path, i))
			continue
		}
		values, err := texts(item, indexed(path, i))
		if err != nil {
			return err
		}
		if len(values) == 0 || len(values) > 2 || slices.ContainsFunc(values, func(v string) bool { return v == "" || v[0] == '-' }) {
			return unusable("%s, line %d: expected a package name or [package, version]", indexed(path, i), item.Line)
		}
		values = append(values, "")
		p.plan.Packages.Install = append(p.plan.Packages.Install, Package{values[0], values[1]})
	}
	return nil
}
