package userdata

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// mapping is a YAML mapping that preserves the order of its keys. Its values stay unparsed, because
// the meaning of 0644 or yes depends on the field.
type mapping struct {
	entries []entry
	index   map[string]int // position of each key in entries
}

type entry struct {
	key   string
	value *yaml.Node
}

func (m *mapping) get(key string) *yaml.Node {
	if i, ok := m.index[key]; ok {
		return m.entries[i].value
	}
	return nil
}

// maxDepth limits the nesting of YAML merges and of MIME parts.
const maxDepth = 20

// toMapping converts a node to a mapping, and resolves merge keys (<<).
func toMapping(node *yaml.Node, depth int) (*mapping, error) {
	node = resolve(node)
	if node.Kind != yaml.MappingNode || depth > maxDepth {
		return nil, unusable("line %d: expected a mapping", node.Line)
	}
	m := &mapping{}
	var merged []entry
	for i := 0; i+1 < len(node.Content); i += 2 {
		key, value := resolve(node.Content[i]), resolve(node.Content[i+1])
		if key.Kind != yaml.ScalarNode {
			return nil, unusable("line %d: expected a key name", key.Line)
		}
		if key.Tag != "!!merge" {
			m.set(entry{key.Value, value}, false)
			continue
		}
		sources := []*yaml.Node{value}
		if value.Kind == yaml.SequenceNode {
			sources = value.Content
		}
		for _, source := range sources {
			from, err := toMapping(source, depth+1)
			if err != nil {
				return nil, err
			}
			merged = append(merged, from.entries...)
		}
	}
	for _, e := range merged {
		if m.get(e.key) == nil {
			m.set(e, false)
		}
	}
	return m, nil
}

func resolve(node *yaml.Node) *yaml.Node {
	for node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	return node
}

// merge merges a #cloud-config part into the preceding parts.
func (p *parser) merge(text []byte) error {
	if err := p.budget.admitYAML(text); err != nil {
		return err
	}
	// cloud-init reads every YAML version as 1.1, and this decoder accepts only 1.1, so rewrite any
	// version directive.
	decoder := yaml.NewDecoder(bytes.NewReader(versionDirective.ReplaceAll(text, []byte("${1}%YAML 1.1"))))
	var document yaml.Node
	if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
		return nil // the part contains only comments
	} else if err != nil {
		if strings.Contains(err.Error(), "unknown anchor") { // this error quotes the value
			return unusable("#cloud-config: an alias refers to an unknown anchor: quote values that begin with *")
		}
		return p.leaveUnread(unusable("#cloud-config: %w", err)) // this error contains a line number but no user data
	}
	if err := decoder.Decode(&yaml.Node{}); !errors.Is(err, io.EOF) {
		return unusable("#cloud-config: found more than one YAML document, or invalid YAML after the first")
	}
	top := resolve(document.Content[0])
	if top.Kind == yaml.ScalarNode && top.Tag == "!!null" {
		return nil
	}
	if err := p.budget.spendYAML(top, 0); err != nil {
		return err
	}
	p.dropDuplicates(top)
	config, err := toMapping(top, 0)
	if err != nil {
		return err
	}
	how := p.mergeHow
	entries := slices.DeleteFunc(config.entries, func(e entry) bool {
		if e.key != "merge_how" && e.key != "merge_type" {
			return false
		}
		how = mergeRules(e.value)
		return true
	})
	if p.config == nil {
		p.config = &mapping{}
	}
	// By default, cloud-init lets the value in a later part replace the value in an earlier part.
	appends := appendRule.MatchString(how) && recurseRule.MatchString(how)
	keeps := keepRule.MatchString(how)
	for _, e := range entries {
		if old := p.config.get(e.key); !keeps || old == nil || appends && old.Kind == yaml.SequenceNode {
			p.config.set(e, appends)
		}
	}
	return nil
}

var versionDirective = regexp.MustCompile(`\A((?:[ \t]*(?:#.*)?\n)*)%YAML[ \t]+1\.\d+`)

var (
	appendRule  = regexp.MustCompile(`list\([^)]*append`)
	recurseRule = regexp.MustCompile(`dict\([^)]*recurse_(list|array)`)
	keepRule    = regexp.MustCompile(`dict\([^)]*no_replace`)
)

// mergeRules returns merge_how in its string form, such as list(append)+dict(recurse_list).
func mergeRules(node *yaml.Node) string {
	var list []struct {
		Name     string
		Settings []string
	}
	if node.Kind != yaml.SequenceNode || node.Decode(&list) != nil {
		return node.Value
	}
	var rules []string
	for _, rule := range list {
		rules = append(rules, rule.Name+"("+strings.Join(rule.Settings, ",")+")")
	}
	return strings.Join(rules, "+")
}

func (m *mapping) set(e entry, appends bool) {
	if i, ok := m.index[e.key]; ok {
		old := m.entries[i]
		if appends && old.value.Kind == yaml.SequenceNode && e.value.Kind == yaml.SequenceNode {
			both := *old.value
			both.Content = slices.Concat(old.value.Content, e.value.Content)
			e.value = &both
		}
		m.entries[i] = e
		return
	}
	if m.index == nil {
		m.index = map[string]int{}
	}
	m.index[e.key] = len(m.entries)
	m.entries = append(m.entries, e)
}
