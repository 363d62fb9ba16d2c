package decision

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the codes in docs/reference/hosting.md again")

const docs = "../../../../docs/reference/hosting.md"

// codes returns the sorted values of the Code constants in package provider.
func codes(t *testing.T) (out []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../../../../pkg/provider/errors.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(n ast.Node) bool {
		c, ok := n.(*ast.ValueSpec)
		if !ok || !strings.HasPrefix(c.Names[0].Name, "Code") {
			return true
		}
		code, err := strconv.Unquote(c.Values[0].(*ast.BasicLit).Value)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, code)
		return true
	})
	slices.Sort(out)
	return out
}

// TestCodes checks that each diagnostic code has a cause and a remedy, and that the table in the
// manual is current. Run it with -update to rewrite the table.
func TestCodes(t *testing.T) {
	const begin, end = "<!-- codes: written by go test ./internal/controller/hosting/decision -update -->\n", "<!-- end -->\n"
	all := codes(t)
	if known := slices.Sorted(maps.Keys(remedies)); !slices.Equal(all, known) {
		t.Fatalf("the provider has the codes %v, but remedies has %v", all, known)
	}
	var table strings.Builder
	table.WriteString("| `diagnosticCode` | cause | remedy |\n|---|---|---|\n")
	for _, code := range all {
		cause, remedy, ok := strings.Cut(remedies[code], ": ")
		if !ok {
			t.Errorf("%s has no remedy after a colon: %s", code, remedies[code])
		}
		fmt.Fprintf(&table, "| %s | %s | %s |\n", code, cause, remedy)
	}
	b, err := os.ReadFile(docs)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok := strings.Cut(string(b), begin)
	old, after, ok2 := strings.Cut(rest, end)
	switch {
	case !ok || !ok2:
		t.Fatalf("%s lacks the marker comments of the table", docs)
	case *update:
		if err := os.WriteFile(docs, []byte(before+begin+table.String()+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	case old != table.String():
		t.Errorf("%s is outdated: run go test ./internal/controller/hosting/decision -update", docs)
	}
}
