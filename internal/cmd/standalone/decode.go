package standalone

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/util/units"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// parseYAML returns the only document of a file.
func parseYAML(data []byte) (*yaml.Node, error) {
	decoder, document := yaml.NewDecoder(bytes.NewReader(data)), &yaml.Node{}
	if err := decoder.Decode(document); errors.Is(err, io.EOF) {
		return nil, errors.New("the file is empty: remove it, and run infra-apiserver standalone setup")
	} else if err != nil {
		return nil, fmt.Errorf("%w: %s", err, syntaxRemedy(data))
	}
	for {
		var next any
		switch err := decoder.Decode(&next); {
		case errors.Is(err, io.EOF):
			return document, nil
		case err != nil || next != nil:
			return nil, errors.New("the file contains more than one YAML document: remove the --- between them")
		}
	}
}

// syntaxRemedy returns the remedy for a file that is not valid YAML. It names the first line with a
// typical mistake of copying and pasting, because the parser's error does not identify these.
func syntaxRemedy(data []byte) string {
	for i, line := range strings.Split(string(data), "\n") {
		switch line, _, _ = strings.Cut(line, "#"); {
		case strings.HasPrefix(line, "```"):
			return fmt.Sprintf("remove the ``` in line %d", i+1)
		case strings.HasPrefix(strings.TrimLeft(line, " "), "\t") && strings.TrimSpace(line) != "":
			return fmt.Sprintf("replace the tab in line %d with spaces", i+1)
		case strings.ContainsRune(line, '\u00a0'):
			return fmt.Sprintf("replace the non-breaking space in line %d with an ordinary space", i+1)
		}
	}
	return "check the YAML syntax, and indent only with ordinary spaces"
}

// decodeStrict decodes YAML into a struct with JSON tags. Unlike the usual decoders, it reports every unknown
// key and invalid value with its line, its path and the remedy.
func decodeStrict(data []byte, out any) error {
	document, err := parseYAML(data)
	if err != nil {
		return err
	}
	return errors.Join(decodeNode(document.Content[0], reflect.ValueOf(out).Elem(), nil)...)
}

func decodeNode(node *yaml.Node, out reflect.Value, path *field.Path) (errs []error) {
	invalid := func(want string) []error {
		if path == nil {
			return []error{errors.New("the file must contain a YAML mapping, as written by infra-apiserver standalone setup")}
		}
		return invalidValue(node, path, errors.New("must be "+want))
	}
	switch {
	case node.Kind == yaml.AliasNode:
		return decodeNode(node.Alias, out, path)
	case node.Tag == "!!null":
	case out.Type() == reflect.TypeFor[*hosting.Price]():
		return decodePrice(node, out, path)
	case out.Kind() == reflect.Pointer:
		out.Set(reflect.New(out.Type().Elem()))
		return decodeNode(node, out.Elem(), path)
	case out.Type() == reflect.TypeFor[resource.Quantity]() && strings.HasSuffix(path.String(), ".cpu"):
		return decodeText(node, out, path, units.ParseCores)
	case out.Type() == reflect.TypeFor[resource.Quantity]():
		return decodeText(node, out, path, units.ParseSize)
	case out.Type() == reflect.TypeFor[units.Bandwidth]():
		return decodeText(node, out.FieldByName("Quantity"), path, units.ParseBandwidth)
	case out.Type() == reflect.TypeFor[int32]() && strings.HasSuffix(path.String(), "Seconds") && !isInt32(node):
		return decodeText(node, out, path, units.ParseSeconds)
	case out.Kind() == reflect.Struct && node.Kind == yaml.MappingNode:
		return decodeMapping(node, out, path)
	case out.Kind() == reflect.Struct:
		return invalid("a mapping with the keys " + strings.Join(slices.Sorted(maps.Keys(fieldsOf(out))), ", "))
	case out.Kind() == reflect.Slice && node.Kind == yaml.SequenceNode:
		out.Set(reflect.MakeSlice(out.Type(), len(node.Content), len(node.Content)))
		for i, item := range node.Content {
			errs = append(errs, decodeNode(item, out.Index(i), path.Index(i))...)
		}
	case out.Kind() == reflect.Slice:
		return invalid("a list, such as [a, b]")
	case !decodeScalar(node, out):
		return invalid(cmp.Or(map[reflect.Kind]string{reflect.String: "text", reflect.Bool: "true or false"}[out.Kind()], "a whole number"))
	default:
		return checkVisible(node, path)
	}
	return errs
}

// tolerantKeys matches the keys in whose values any kind of space is harmless.
var tolerantKeys = regexp.MustCompile(`\.(description|maxPrice|price\.\w+|hostKey|ports|sharedPorts)$`)

// checkVisible rejects the invisible characters that a value gets when it is copied from a web page.
// It accepts the name of an existing file, because an installation may already use that name.
func checkVisible(node *yaml.Node, path *field.Path) []error {
	for _, r := range node.Value {
		if r == ' ' || !unicode.In(r, unicode.Z, unicode.Cf) || tolerantKeys.MatchString(path.String()) {
			continue
		}
		if _, err := os.Lstat(node.Value); err != nil {
			return invalidValue(node, path, fmt.Errorf("contains a non-breaking space or another invisible character (%U): remove it", r))
		}
	}
	return nil
}

// decodeScalar decodes text, a Boolean or a whole number, and reports whether the value is valid.
// The value can be quoted. An unquoted integer follows YAML's rules, so 010 is octal.
func decodeScalar(node *yaml.Node, out reflect.Value) bool {
	switch number, err := strconv.ParseInt(node.Value, 10, 64); {
	case out.CanInt() && err == nil && node.Tag != "!!int":
		out.SetInt(number)
		return !out.OverflowInt(number)
	case out.CanInt() && node.Tag == "!!float":
		return false
	case out.Kind() == reflect.Bool && (node.Value == "true" || node.Value == "false"):
		out.SetBool(node.Value == "true")
		return true
	}
	return node.Decode(out.Addr().Interface()) == nil
}

// invalidValue returns an error that names the line, the key and the value.
func invalidValue(node *yaml.Node, path *field.Path, reason error) []error {
	got := ""
	if node.Kind == yaml.ScalarNode && !strings.Contains(node.Value, "://") { // A URL can be a credential.
		got = fmt.Sprintf(" %.100q", node.Value)
	}
	return []error{fmt.Errorf("line %d: %s: invalid value%s: %w", node.Line, path, got, reason)}
}

// isInt32 reports whether a node is an integer in one of YAML's own notations, such as 86_400.
func isInt32(node *yaml.Node) bool { return node.Tag == "!!int" && node.Decode(new(int32)) == nil }

// decodeText decodes a single value with the given parser.
func decodeText[T any](node *yaml.Node, out reflect.Value, path *field.Path, parse func(string) (T, error)) []error {
	if node.Kind != yaml.ScalarNode {
		return invalidValue(node, path, errors.New("must be a single value, not a list or a mapping"))
	}
	value, err := parse(node.Value)
	if err != nil {
		return invalidValue(node, path, err)
	}
	out.Set(reflect.ValueOf(value))
	return nil
}

// decodePrice decodes a price from text or from a mapping. Both forms accept the same spellings.
func decodePrice(node *yaml.Node, out reflect.Value, path *field.Path) []error {
	if node.Kind != yaml.MappingNode {
		return decodeText(node, out, path, parsePrice)
	}
	price := &hosting.Price{}
	errs := decodeMapping(node, reflect.ValueOf(price).Elem(), path)
	// If the parts do not form a price, validation reports the invalid key later.
	if parsed, err := parsePrice(fmt.Sprintf("%s %s/%s", price.Amount, price.Currency, price.Per)); err == nil {
		price = parsed
	}
	out.Set(reflect.ValueOf(price))
	return errs
}

// parsePrice returns the price of an offer, or nil if the guests are free.
func parsePrice(text string) (*hosting.Price, error) {
	p, err := market.ParsePriceText(text)
	if p == nil {
		return nil, err
	}
	periods := map[string]hosting.PricePeriod{"hour": hosting.PerHour, "day": hosting.PerDay, "month": hosting.PerMonth}
	return &hosting.Price{Amount: p.Amount, Currency: p.Currency, Per: periods[p.Per]}, nil
}

// fieldsOf returns the fields of a struct by their keys.
func fieldsOf(out reflect.Value) map[string]reflect.Value {
	fields := map[string]reflect.Value{}
	for f, value := range out.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		fields[name] = value
	}
	return fields
}

func decodeMapping(node *yaml.Node, out reflect.Value, path *field.Path) (errs []error) {
	fields, seen := fieldsOf(out), map[string]bool{}
	for pair := range slices.Chunk(node.Content, 2) {
		key, at := pair[0], path.Child(pair[0].Value)
		switch value, known := fields[key.Value]; {
		case !known:
			errs = append(errs, fmt.Errorf("line %d: unknown key %.100q: use one of %s", key.Line, at.String(), strings.Join(slices.Sorted(maps.Keys(fields)), ", ")))
		case seen[key.Value]:
			errs = append(errs, fmt.Errorf("line %d: %s: the key appears twice: remove one", key.Line, at))
		default:
			errs = append(errs, decodeNode(pair[1], value, at)...)
		}
		seen[key.Value] = true
	}
	return errs
}

// toNode returns the YAML form of a struct with JSON tags, with the keys in the order of its fields.
func toNode(value any) (*yaml.Node, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	document, err := parseYAML(data)
	if err == nil {
		walk(document, func(n *yaml.Node) { n.Style = 0 })
	}
	return document, err
}

func walk(node *yaml.Node, visit func(*yaml.Node)) {
	visit(node)
	for _, child := range node.Content {
		walk(child, visit)
	}
}

func formatYAML(document *yaml.Node) ([]byte, error) {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(document), encoder.Close())
	return out.Bytes(), err
}
