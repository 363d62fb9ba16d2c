package userdata

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// text is what a scalar says. path says where it stands, in every error.
func text(node *yaml.Node, path string) (string, error) {
	node = resolve(node)
	if node.Kind != yaml.ScalarNode {
		return "", unusable("%s, line %d: expected a string; quote it if it contains a colon", path, node.Line)
	}
	switch node.Tag {
	case "!!null":
		return "", nil
	case "!!binary":
		data, err := decodeBase64(node.Value)
		if err != nil {
			return "", unusable("%s, line %d: the !!binary value is not valid base64", path, node.Line)
		}
		return string(data), nil
	}
	return node.Value, nil
}

// boolean knows the words of YAML 1.1, which cloud-init reads.
func boolean(node *yaml.Node, path string) (bool, error) {
	value, err := text(node, path)
	if err != nil {
		return false, err
	}
	switch strings.ToLower(value) {
	case "true", "yes", "on", "1", "y":
		return true, nil
	case "false", "no", "off", "0", "n", "":
		return false, nil
	}
	return false, unusable("%s, line %d: expected true or false", path, resolve(node).Line)
}

// isBoolean reports whether YAML 1.1 reads a node as true or false.
func isBoolean(node *yaml.Node) bool {
	return node.Tag == "!!bool" || node.Style == 0 && slices.Contains([]string{"yes", "no", "on", "off"}, strings.ToLower(node.Value))
}

// number reads a decimal number.
func number(node *yaml.Node, path string) (uint32, error) {
	value, err := text(node, path)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(value, 10, 32)
	if err != nil {
		return 0, unusable("%s, line %d: expected a number", path, resolve(node).Line)
	}
	return uint32(n), nil
}

// items are the values of a list. Nothing is an empty one, and with single a value alone
// is a list too.
func items(node *yaml.Node, path string, single bool) ([]*yaml.Node, error) {
	node = resolve(node)
	switch {
	case node.Kind == yaml.SequenceNode:
		return node.Content, nil
	case node.Kind == yaml.ScalarNode && node.Tag == "!!null":
		return nil, nil
	case single:
		return []*yaml.Node{node}, nil
	}
	return nil, unusable("%s, line %d: expected a list", path, node.Line)
}

// texts are a list of texts, or one.
func texts(node *yaml.Node, path string) ([]string, error) {
	list, err := items(node, path, true)
	if err != nil {
		return nil, err
	}
	var values []string
	for _, item := range list {
		value, err := text(item, path)
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

// names are texts, or one text with commas.
func names(node *yaml.Node, path string) ([]string, error) {
	values, err := texts(node, path)
	if err != nil {
		return nil, err
	}
	values = strings.Split(strings.Join(values, ","), ",")
	for i := range values {
		values[i] = strings.TrimSpace(values[i])
	}
	return slices.DeleteFunc(values, func(name string) bool { return name == "" }), nil
}

// setText, setBool and setTexts make readers of fields.
func setText(to *string) func(*yaml.Node, string) error {
	return func(node *yaml.Node, path string) (err error) { *to, err = text(node, path); return err }
}

func setBool(to *bool) func(*yaml.Node, string) error {
	return func(node *yaml.Node, path string) (err error) { *to, err = boolean(node, path); return err }
}

func setTexts(to *[]string) func(*yaml.Node, string) error {
	return func(node *yaml.Node, path string) (err error) { *to, err = texts(node, path); return err }
}

func setNames(to *[]string) func(*yaml.Node, string) error {
	return func(node *yaml.Node, path string) (err error) { *to, err = names(node, path); return err }
}

// fields has a reader for each key that is known of a mapping.
type fields map[string]func(node *yaml.Node, path string) error

// read reads a mapping. What it has beyond the fields is named as unsupported.
func (p *parser) read(m *mapping, path string, known fields) error {
	for _, e := range m.entries {
		at := strings.TrimPrefix(path+"."+e.key, ".")
		if set := known[e.key]; set == nil {
			p.unsupported("%s", at)
		} else if err := set(e.value, at); err != nil {
			return err
		}
	}
	return nil
}
