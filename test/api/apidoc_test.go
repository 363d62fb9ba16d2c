package api

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// goTypes maps each resource to its Go type.
var goTypes = map[string]reflect.Type{
	"infras": reflect.TypeFor[v1alpha1.Infra](), "ephemeralinfras": reflect.TypeFor[v1alpha1.EphemeralInfra](),
	"infracollections": reflect.TypeFor[v1alpha1.InfraCollection](), "ephemeralinfracollections": reflect.TypeFor[v1alpha1.EphemeralInfraCollection](),
	"atprotorepos": reflect.TypeFor[v1alpha1.AtprotoRepo](), "computecontracts": reflect.TypeFor[v1alpha1.ComputeContract](),
}

// collectFields adds JSON field names to the set "into". It visits the fields of the type t,
// including nested fields, but skips types from other packages.
func collectFields(t reflect.Type, into map[string]bool) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t.PkgPath() != reflect.TypeFor[v1alpha1.Infra]().PkgPath() {
		return
	}
	for i := range t.NumField() {
		f := t.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && name != "metadata" {
			into[name] = true
		}
		collectFields(f.Type, into)
	}
}

// constantsWithPrefix reads the API constants in the given file, and selects those whose names
// start with one of the prefixes. The result maps each constant's value to its name.
func constantsWithPrefix(t *testing.T, file string, prefixes ...string) map[string]string {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), filepath.Join("..", "..", "pkg", "apis", "socialweb", "v1alpha1", file), nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	ast.Inspect(parsed, func(n ast.Node) bool {
		c, ok := n.(*ast.ValueSpec)
		if !ok || !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(c.Names[0].Name, p) }) {
			return true
		}
		value, err := strconv.Unquote(c.Values[0].(*ast.BasicLit).Value)
		if err != nil {
			t.Fatalf("%s: %v", c.Names[0].Name, err)
		}
		out[value] = c.Names[0].Name
		return true
	})
	return out
}

// docs/reference/api.md must mention every kind, condition type, label, annotation and finalizer, because
// kubectl explain does not list them. TestExplainDescribesEveryField covers the fields.
func TestAPIDocumentListsKindsConditionsAndLabels(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile(filepath.Join("..", "..", "docs", "reference", "api.md"))
	if err != nil {
		t.Fatal(err)
	}
	names := constantsWithPrefix(t, "conditions.go", "Condition")
	keys := constantsWithPrefix(t, "names.go", "Label", "Annotation", "Finalizer")
	for _, file := range []string{"conditions_data.go", "conditions_move.go"} {
		maps.Copy(names, constantsWithPrefix(t, file, "Condition"))
		maps.Copy(keys, constantsWithPrefix(t, file, "Annotation"))
	}
	for value, constant := range keys {
		names["`"+strings.TrimPrefix(value, "infra.socialweb.computer/")+"`"] = constant
	}
	if len(names) < 25 {
		t.Fatalf("found only %d names, want at least 25", len(names))
	}
	for _, kind := range goTypes {
		names[kind.Name()] = "kind"
	}
	for name, what := range names {
		if !regexp.MustCompile(`(^|\W)` + regexp.QuoteMeta(name) + `(\W|$)`).Match(b) {
			t.Errorf("docs/reference/api.md does not mention %s (%s)", name, what)
		}
	}
}

// explainPaths returns the kubectl explain path of every struct at or below path. It descends into
// each type only once.
func explainPaths(t reflect.Type, path string, seen map[reflect.Type]bool) []string {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t == reflect.TypeFor[metav1.Time]() || t == reflect.TypeFor[resource.Quantity]() {
		return nil
	}
	out := []string{path}
	if seen[t] {
		return out
	}
	seen[t] = true
	for i := range t.NumField() {
		f := t.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case name == "metadata":
		case name == "" && f.Anonymous:
			out = append(out, explainPaths(f.Type, path, seen)[1:]...)
		case name != "":
			out = append(out, explainPaths(f.Type, path+"."+name, seen)...)
		}
	}
	return out
}

// kubectl explain lists all fields of every kind, and has a description for each field at every
// depth.
func TestExplainDescribesEveryField(t *testing.T) {
	t.Parallel()
	e := newServerWith(t, "", withOpenAPI)
	seen := map[reflect.Type]bool{}
	for kind, typ := range goTypes {
		whole := e.kubectl(t, "explain", kind, "--recursive")
		fields := map[string]bool{}
		collectFields(typ, fields)
		for name := range fields {
			if !strings.Contains(whole, " "+name+"\t") {
				t.Errorf("explain %s --recursive does not list %s", kind, name)
			}
		}
		paths := explainPaths(typ, kind, seen)
		if len(paths) < 3 {
			t.Fatalf("paths = %v, want at least 3", paths)
		}
		for _, path := range paths {
			out := e.kubectl(t, "explain", path)
			if strings.Contains(out, "<no description>") || strings.Contains(out, "<empty>") {
				t.Errorf("explain %s lacks a description: %s", path, out)
			}
		}
	}
}
