package userdata

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// This file relaxes the parser, so that guests accept all user data that cloud-init would run.

// skip records an error that affects only one part or one key of the user data, because cloud-init
// would still apply the rest. It returns the error only if the whole user data must be rejected.
func (p *parser) skip(err error) error {
	if err == nil || errors.Is(err, errTooLarge) || errors.Is(err, errTooManyNodes) {
		return err
	}
	if len(p.plan.Invalid) < maxUnsupported {
		p.plan.Invalid = append(p.plan.Invalid, reason(err))
	}
	return nil
}

// skipPart is like the skip method, but for an error in the content of a MIME part.
func (p *parser) skipPart(name string, err error) error {
	if err == nil || p.depth == 0 {
		return err
	}
	if errors.Is(err, errTooLarge) || errors.Is(err, errTooManyNodes) {
		return err
	}
	return p.skip(unusable("%s: %s", name, reason(err)))
}

// requireWork returns an error if nothing remains of the user data except for what has been skipped.
func (p *parser) requireWork() error {
	rest := p.plan
	rest.Invalid, rest.Unsupported, rest.QueriesCloudInit = nil, nil, false
	switch {
	case !reflect.ValueOf(rest).IsZero():
		return nil
	case len(p.plan.Invalid) > 0:
		return unusable("%s", p.plan.Invalid[0])
	case len(p.decoded) == 0 && len(p.ignored) > 0:
		return unusable("none of its parts has a supported type: begin each part with #! or #cloud-config")
	}
	return nil
}

// leaveUnread passes the current part to cloud-init when the agent cannot parse that part.
// cloud-init's YAML parser accepts more syntax, such as the escape \/ or a block that begins with a
// tab. If cloud-init will not run, leaveUnread returns the given parse error instead.
func (p *parser) leaveUnread(err error) error {
	if p.unread == nil {
		return err
	}
	part := &p.decoded[len(p.decoded)-1]
	problem := reason(err)
	if p.depth > 0 {
		problem = part.name + ": " + problem
	}
	part.name = fmt.Sprintf("unread-%04d", len(p.decoded))
	p.opaque, p.unread[part.name] = true, problem
	return nil
}

// Rejected describes the parts of the user data that neither the agent nor cloud-init could parse.
// If no part could be parsed, it returns an error. The argument is the merged cloud-config from
// cloud-init. That text has a comment that names each merged part. If a part's name is missing,
// cloud-init has rejected the part.
func (c *CloudInit) Rejected(config []byte) (problems []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(c.unread)) {
		if !bytes.Contains(config, []byte("\n# "+name+"\n")) {
			problems = append(problems, c.unread[name])
		}
	}
	if len(problems) > 0 && len(problems) == c.parts {
		return nil, unusable("%s", problems[0])
	}
	return problems, nil
}

// ignore stores a note about input that is skipped without a failure.
func (p *parser) ignore(format string, args ...any) {
	if len(p.ignored) < maxUnsupported {
		p.ignored = append(p.ignored, fmt.Sprintf(format, args...))
	}
}

// dropDuplicates keeps only the last value of each key, as cloud-init does. The caller must first
// check the node's size with spendYAML.
func (p *parser) dropDuplicates(node *yaml.Node) {
	for _, child := range node.Content {
		p.dropDuplicates(child)
	}
	if node.Kind != yaml.MappingNode {
		return
	}
	last := map[string]*yaml.Node{}
	for pair := range slices.Chunk(node.Content, 2) {
		last[resolve(pair[0]).Value] = pair[0]
	}
	var kept []*yaml.Node
	for pair := range slices.Chunk(node.Content, 2) {
		if key := resolve(pair[0]); key.Kind == yaml.ScalarNode && key.Tag != "!!merge" && last[key.Value] != pair[0] {
			p.ignore("the key in line %d that line %d repeats", pair[0].Line, last[key.Value].Line)
			continue
		}
		kept = append(kept, pair...)
	}
	node.Content = kept
}

// closed appends a closing boundary to a multipart body, in case the body lacks one.
// The extra boundary has no effect on a complete body.
func closed(body io.Reader, boundary string) io.Reader {
	return io.MultiReader(body, strings.NewReader("\n\n--"+boundary+"--\n"))
}

// argument converts a YAML node to one argument of a command. If the user wrote {} or [a] without
// quotes, the node is a mapping or a list instead of a string. cloud-init formats such a value in
// Python's notation, so this method does the same.
func (p *parser) argument(node *yaml.Node, path string) (string, error) {
	node = resolve(node)
	if node.Kind == yaml.ScalarNode {
		return text(node, path)
	}
	if len(node.Content) > 0 {
		p.advise("%s, line %d: an argument is a mapping or a list: quote it", path, node.Line)
	}
	var b bytes.Buffer
	writePython(&b, node)
	return b.String(), nil
}

func writePython(b *bytes.Buffer, node *yaml.Node) {
	node = resolve(node)
	switch {
	case node.Kind != yaml.ScalarNode:
		brackets := "[]"
		if node.Kind == yaml.MappingNode {
			brackets = "{}"
		}
		b.WriteByte(brackets[0])
		for i, child := range node.Content {
			if node.Kind == yaml.MappingNode && i%2 == 1 {
				b.WriteString(": ")
			} else if i > 0 {
				b.WriteString(", ")
			}
			writePython(b, child)
		}
		b.WriteByte(brackets[1])
	case node.Tag == "!!null":
		b.WriteString("None")
	case node.Tag == "!!int" || node.Tag == "!!float":
		b.WriteString(node.Value)
	default:
		b.WriteString("'" + node.Value + "'")
	}
}
