// Package released checks compatibility with earlier released versions. See README.md.
package released

import (
	"flag"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
)

var write = flag.String("write", "", "Write the current API to this file, to record a new release.")

// Programs that were written for a released version must still compile. Additions to the API are
// allowed. The exception is a new method on an interface, because other programs may implement the
// interface.
func TestReleasedGoAPI(t *testing.T) {
	api := exported(t, "socialweb.computer/infra-apiserver/pkg/...")
	if *write != "" {
		text := strings.Join(slices.Sorted(maps.Keys(api)), "\n") + "\n"
		if err := os.WriteFile(*write, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	files, err := filepath.Glob("*/api.txt.gz")
	if err != nil || len(files) == 0 {
		t.Fatalf("no releases: %v", err)
	}
	withCurrentNames := readMoves(t)
	for _, file := range files {
		lines := linesOf(t, file)
		for _, line := range lines {
			if !api[withCurrentNames(line)] {
				t.Errorf("%s: removed or changed (if an internal type moved, update moves.txt): %s", file, line)
			}
		}
		if len(lines) < 1000 {
			t.Errorf("%s: only %d lines, want at least 1000", file, len(lines))
		}
	}
}

func linesOf(t *testing.T, file string) []string {
	t.Helper()
	all, err := io.ReadAll(open(t, file))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(all)), "\n")
}

// exported returns one line for each exported declaration of the packages.
func exported(t *testing.T, pattern string) map[string]bool {
	t.Helper()
	testbinary.DependOn(t, pattern)
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}} {{if not .DepOnly}}{{.Dir}}{{end}}", pattern)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	files, ours := map[string]string{}, []string{}
	for line := range strings.Lines(string(out)) {
		f := strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 3)
		if files[f[0]] = f[1]; f[2] == "" || strings.Contains(f[0], "/internal/") {
			continue
		}
		ours = append(ours, f[0])
	}
	from := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
	api := map[string]bool{}
	for _, path := range ours {
		if files[path] == "" {
			continue // the package contains only tests
		}
		p, err := from.Import(path)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); o.Exported() {
				describe(path+"."+name, o, func(format string, args ...any) { api[fmt.Sprintf(format, args...)] = true })
			}
		}
	}
	return api
}

func describe(name string, o types.Object, add func(format string, args ...any)) {
	switch o := o.(type) {
	case *types.Const:
		add("const %s %s = %s", name, typeOf(o.Type()), o.Val().ExactString())
	case *types.Var:
		add("var %s %s", name, typeOf(o.Type()))
	case *types.Func:
		add("func %s%s", name, typeOf(o.Type()))
	case *types.TypeName:
		inner := o.Type().Underlying()
		if types.Comparable(inner) {
			add("type %s is comparable", name)
		}
		s, isStruct := inner.(*types.Struct)
		if !isStruct {
			add("type %s %s", name, typeOf(inner))
		} else {
			add("type %s struct", name)
			for f := range s.Fields() {
				if f.Exported() {
					add("field %s.%s %s", name, f.Name(), typeOf(f.Type()))
				}
			}
		}
		if types.IsInterface(inner) {
			return
		}
		for _, of := range []types.Type{o.Type(), types.NewPointer(o.Type())} {
			for m := range types.NewMethodSet(of).Methods() {
				if m.Obj().Exported() {
					add("method (%s).%s%s", strings.Repeat("*", strings.Count(of.String(), "*"))+name, m.Obj().Name(), typeOf(m.Type()))
				}
			}
		}
	}
}

// typeOf formats a type without parameter names.
func typeOf(t types.Type) string {
	switch t := t.(type) {
	case *types.Signature:
		return types.TypeString(types.NewSignatureType(nil, nil, nil, unnamed(t.Params()), unnamed(t.Results()), t.Variadic()), nil)
	case *types.Interface:
		methods := make([]string, 0, t.NumMethods())
		for m := range t.Methods() {
			methods = append(methods, m.Name()+typeOf(m.Type()))
		}
		slices.Sort(methods)
		return "interface{" + strings.Join(methods, "; ") + "}"
	}
	return types.TypeString(t, nil)
}

func unnamed(t *types.Tuple) *types.Tuple {
	var vars []*types.Var
	for v := range t.Variables() {
		vars = append(vars, types.NewParam(token.NoPos, nil, "", v.Type()))
	}
	return types.NewTuple(vars...)
}
