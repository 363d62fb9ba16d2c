package web_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/console/web"
)

func TestJSDocTypesMatchTheProtocol(t *testing.T) {
	t.Parallel()
	file, err := parser.ParseFile(token.NewFileSet(), "../protocol.go", nil, 0)
	require.NoError(t, err)
	want := map[string][]string{}
	for node := range ast.Preorder(file) {
		if spec, ok := node.(*ast.TypeSpec); ok {
			if fields, ok := spec.Type.(*ast.StructType); ok {
				want[spec.Name.Name] = jsFields(fields)
			}
		}
	}
	require.NotEmpty(t, want)

	source, err := fs.ReadFile(web.Files(), "js/protocol.js")
	require.NoError(t, err)
	got := map[string][]string{}
	for _, typedef := range regexp.MustCompile(`@typedef \{\{([^}]*)\}\} (\w+)`).FindAllStringSubmatch(string(source), -1) {
		got[typedef[2]] = regexp.MustCompile(`\w+\??: (Record<[^>]*>|[\w\[\]]+)`).FindAllString(typedef[1], -1)
	}
	require.Len(t, got, len(want), "static/js/protocol.js must have one typedef for each struct")
	for name, fields := range want {
		require.ElementsMatch(t, fields, got[name], "update %s in static/js/protocol.js", name)
	}
}

// jsFields returns a struct's fields in JSDoc's notation, such as "rows?: Row[]".
func jsFields(fields *ast.StructType) []string {
	out := make([]string, 0, len(fields.Fields.List))
	for _, field := range fields.Fields.List {
		tag := reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json")
		out = append(out, strings.Replace(tag, ",omitempty", "?", 1)+": "+jsType(field.Type))
	}
	return out
}

func jsType(expr ast.Expr) string {
	switch expr := expr.(type) {
	case *ast.StarExpr:
		return jsType(expr.X)
	case *ast.ArrayType:
		return jsType(expr.Elt) + "[]"
	case *ast.MapType:
		return "Record<" + jsType(expr.Key) + ", " + jsType(expr.Value) + ">"
	case *ast.Ident:
		if name, ok := map[string]string{"bool": "boolean", "int": "number"}[expr.Name]; ok {
			return name
		}
		return expr.Name
	default:
		return "unsupported"
	}
}
