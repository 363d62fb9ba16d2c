package userdata

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// text returns the value of a scalar node. path identifies the node in error messages.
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

// boolean reads a boolean. Like cloud-init, it accepts the spellings of YAML 1.1, such as yes and
// off.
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

// items returns the elements of a list, and treats null as an empty list. If single is true, it
// treats any other value as a list of one element.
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

// texts reads a list of strings or a single string.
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

// names reads a list of names, or a string of comma-separated names.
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

// setText, setBool, setTexts and setNames return functions that parse a field and store its value
// through the given pointer.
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

// fields maps each supported key of a mapping to its reader.
type fields map[string]func(node *yaml.Node, path string) error

// read calls the reader for each key of a mapping, and reports keys without a reader as
// unsupported.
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
