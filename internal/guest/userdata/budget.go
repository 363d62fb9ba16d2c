package userdata

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// These limits apply to the total of all parts and encoding layers of the user data. Without them,
// a few kilobytes of user data could expand until the agent runs out of memory. The agent parses
// the same data at every start, so it would crash again each time.
const (
	maxSize  = 16 << 20
	maxNodes = 100_000
	// maxNesting limits the depth of YAML values, which also stops an alias that refers to itself.
	maxNesting = 100
)

var (
	errTooLarge = fmt.Errorf("it is larger than %d MiB when its compressed data, MIME parts and YAML aliases are expanded: "+
		"download large files in runcmd instead", maxSize>>20)
	errTooManyNodes = fmt.Errorf("it contains more than %d YAML values and separators when its aliases and merges are expanded: "+
		"use fewer aliases, and encode large files with gz+b64", maxNodes)
)

// budget counts the bytes and YAML nodes that one call of Parse has produced.
type budget struct{ bytes, nodes int }

func (b *budget) spend(size, nodes int) error {
	b.bytes += size
	b.nodes += nodes
	switch {
	case b.bytes > maxSize:
		return errTooLarge
	case b.nodes > maxNodes:
		return errTooManyNodes
	}
	return nil
}

// readAll reads r to its end, or fails when the budget is exhausted.
func (b *budget) readAll(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(maxSize-b.bytes)+1))
	if err != nil {
		return nil, err
	}
	return data, b.spend(len(data), 0)
}

var tagDirective = regexp.MustCompile(`(^|[\n\r\x{85}\x{2028}\x{2029}\x{feff}])%TAG[ \t]`)

// admitYAML rejects text that could make the YAML parser run out of memory. The nodes cannot be
// counted before parsing, so admitYAML estimates their number by counting punctuation. Every
// comment and every element of a collection requires a punctuation character.
func (b *budget) admitYAML(text []byte) error {
	if !utf8.Valid(text) {
		return unusable("#cloud-config: it is not valid UTF-8: save it as UTF-8")
	}
	if bytes.Contains(text, []byte("%TAG")) && tagDirective.Match(text) { // the parser would copy a %TAG prefix into every node that uses it
		return unusable("#cloud-config: the %%TAG directive is not supported: remove it")
	}
	separators := 0
	for _, c := range []byte(",:-?[{#") {
		separators += bytes.Count(text, []byte{c})
	}
	if b.nodes+separators > maxNodes {
		return unusable("#cloud-config: %w", errTooManyNodes)
	}
	return nil
}

// spendYAML counts a node against the budget as if all its aliases were expanded. Once a node has
// passed this check, other code can safely follow the node's aliases and merge keys.
func (b *budget) spendYAML(node *yaml.Node, depth int) error {
	line := node.Line
	if depth > maxNesting {
		return unusable("#cloud-config, line %d: values are nested more than %d levels deep: check for an alias that refers to itself", line, maxNesting)
	}
	node = resolve(node)
	nodes := 1
	if node.Kind == yaml.ScalarNode { // commas separate the names of users and groups
		value, _ := text(node, "") // the field's reader reports an invalid value
		nodes += strings.Count(value, ",")
	}
	if err := b.spend(len(node.Value), nodes); err != nil {
		return unusable("#cloud-config, line %d: %w", line, err)
	}
	for _, child := range node.Content {
		if err := b.spendYAML(child, depth+1); err != nil {
			return err
		}
	}
	return nil
}
