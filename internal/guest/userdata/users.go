package userdata

import (
	"cmp"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// accountName matches names that are valid in passwd and group files, and cannot be mistaken for a
// command-line option.
var accountName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)

// users reads the users key, whose items are names or mappings. Without cloud-init, the user
// "default" means root.
func (p *parser) users(node *yaml.Node, path string) error {
	if m, err := toMapping(node, 0); err == nil && m.get("name") == nil {
		return p.usersByName(m, path)
	}
	list, err := items(node, path, true)
	if err != nil {
		return err
	}
	for i, item := range list {
		at := indexed(path, i)
		item = resolve(item)
		if item.Kind != yaml.MappingNode {
			some, err := names(item, at)
			if err != nil {
				return err
			}
			for _, name := range some {
				if err := p.user(User{Name: name}, at, item); err != nil {
					return err
				}
			}
			continue
		}
		if err := p.userOf(item, at, ""); err != nil {
			return err
		}
	}
	return nil
}

// usersByName parses the users key when it is a mapping. The mapping assigns either settings or a
// boolean to each user name.
func (p *parser) usersByName(m *mapping, path string) error {
	for i, e := range m.entries {
		at := indexed(path, i)
		var err error
		if e.value.Kind == yaml.MappingNode {
			err = p.userOf(e.value, at, e.key)
		} else if wanted, invalid := boolean(e.value, at); invalid != nil {
			err = invalid
		} else if wanted {
			err = p.user(User{Name: e.key}, at, e.value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// userOf parses the settings of a user. If the name argument is not empty, it overrides the name in
// the settings.
func (p *parser) userOf(item *yaml.Node, at, name string) error {
	m, err := toMapping(item, 0)
	if err != nil {
		return err
	}
	m.acceptHyphens()
	var u User
	locked := true
	if err := p.read(m, at, fields{
		"name": setText(&u.Name), "gecos": setText(&u.FullName), "homedir": setText(&u.Home), "shell": setText(&u.Shell),
		"primary_group": setText(&u.PrimaryGroup), "groups": setNames(&u.Groups),
		"ssh_authorized_keys": setTexts(&u.AuthorizedKeys),
		"system":              setBool(&u.System), "no_create_home": setBool(&u.NoHome), "no_user_group": setBool(&u.NoOwnGroup),
		"passwd": setText(&u.PasswordHash), "hashed_passwd": setText(&u.PasswordHash), "lock_passwd": setBool(&locked),
		"uid": func(node *yaml.Node, path string) error {
			id, err := number(node, path)
			u.UID = &id
			return err
		},
		"sudo": func(node *yaml.Node, path string) (err error) {
			if !isBoolean(node) { // sudo: false means no rules
				u.Sudo, err = texts(node, path)
			}
			return err
		},
	}); err != nil {
		return err
	}
	u.Name, u.Unlocked = cmp.Or(name, u.Name), !locked
	return p.user(u, at, item)
}

// acceptHyphens replaces hyphens in the keys with underscores. cloud-init does this only for the
// settings of a user.
func (m *mapping) acceptHyphens() {
	for i := range m.entries {
		m.entries[i].key = strings.ReplaceAll(m.entries[i].key, "-", "_")
	}
}

func (p *parser) user(u User, at string, node *yaml.Node) error {
	if u.Name == "default" {
		return nil // the default user is root, which already exists
	}
	for _, name := range append([]string{u.Name}, u.Groups...) {
		if !accountName.MatchString(name) {
			return unusable("%s, line %d: invalid user or group name", at, node.Line)
		}
	}
	if u.PrimaryGroup != "" && !accountName.MatchString(u.PrimaryGroup) ||
		strings.ContainsAny(u.FullName+u.Home+u.Shell+u.PasswordHash, ":\n") || strings.Contains(strings.Join(u.Sudo, ""), "\n") {
		return unusable("%s, line %d: user fields must not contain a colon or a newline", at, node.Line)
	}
	p.plan.Users = append(p.plan.Users, u)
	return nil
}

// groups parses the groups key. Each item is either a group name or a mapping from group names to
// members.
func (p *parser) groups(node *yaml.Node, path string) error {
	list, err := items(node, path, true)
	if err != nil {
		return err
	}
	for i, item := range list {
		at := indexed(path, i)
		item = resolve(item)
		var groups []Group
		if item.Kind == yaml.MappingNode {
			m, err := toMapping(item, 0)
			if err != nil {
				return err
			}
			for _, e := range m.entries {
				members, err := names(e.value, at)
				if err != nil {
					return err
				}
				groups = append(groups, Group{e.key, members})
			}
		} else {
			some, err := names(item, at)
			if err != nil {
				return err
			}
			for _, name := range some {
				groups = append(groups, Group{Name: name})
			}
		}
		for _, g := range groups {
			for _, name := range append([]string{g.Name}, g.Members...) {
				if !accountName.MatchString(name) {
					return unusable("%s, line %d: invalid user or group name", at, item.Line)
				}
			}
		}
		p.plan.Groups = append(p.plan.Groups, groups...)
	}
	return nil
}
