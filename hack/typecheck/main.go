// Command typecheck reports the compile errors of packages and of their dependencies for GOOS and GOARCH.
// It reads only source, because compiling Kubernetes for another platform takes many minutes.
//
//	GOARCH=arm64 typecheck [-tests] [-tags LIST] PACKAGE...
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"

	"golang.org/x/tools/go/packages"
)

func main() {
	tests := flag.Bool("tests", false, "Check the packages' tests too.")
	tags := flag.String("tags", "", "The build tags, separated by commas.")
	flag.Parse()

	if err := check(flag.Args(), *tags, *tests); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func check(patterns []string, tags string, tests bool) error {
	// With NeedDeps, the loader checks dependencies from source instead of asking the compiler for their types.
	loaded, err := packages.Load(&packages.Config{
		Mode:       packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedTypesSizes | packages.NeedModule,
		Tests:      tests,
		BuildFlags: []string{"-tags=" + tags},
	}, patterns...)
	if err != nil {
		return err
	}
	if len(loaded) == 0 {
		return fmt.Errorf("no package matches %q", patterns)
	}
	var errs []error
	for p := range packages.Postorder(loaded) {
		for _, err := range p.Errors {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
