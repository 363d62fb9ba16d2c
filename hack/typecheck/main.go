// Command typecheck reports the compile errors of packages and of their dependencies for GOOS and GOARCH.
// It reads only source, because compiling Kubernetes for another platform takes many minutes.
//
//	GOARCH=arm64 typecheck [-tests] [-tags LIST] PACKAGE...
package main

import (
	"flag"
	"fmt"
	"os"

	"golang.org/x/tools/go/packages"
)

func main() {
	tests := flag.Bool("tests", false, "Check the packages' tests too.")
	tags := flag.String("tags", "", "The build tags, separated by commas.")
	flag.Parse()

	// With NeedDeps, the loader checks dependencies from source instead of asking the compiler for their types.
	loaded, err := packages.Load(&packages.Config{
		Mode:       packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedTypesSizes | packages.NeedModule,
		Tests:      *tests,
		BuildFlags: []string{"-tags=" + *tags},
	}, flag.Args()...)
	if err == nil && len(loaded) == 0 {
		err = fmt.Errorf("no package matches %q", flag.Args())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	if packages.PrintErrors(loaded) > 0 {
		os.Exit(1)
	}
}
