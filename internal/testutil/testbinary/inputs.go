package testbinary

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// DependOn makes the source of packages and of their dependencies an input of the test binary's cached
// result. Call it if a test passes the packages to the go command, because Go's test cache notices only
// the files that the test's own process opens.
func DependOn(t testing.TB, patterns ...string) {
	t.Helper()
	const inputs = "{{with .Module}}{{if .Main}}{{.GoMod}}\n{{$.Dir}}{{end}}{{end}}"
	list := exec.CommandContext(t.Context(), "go", append([]string{"list", "-deps", "-f", inputs}, patterns...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	for line := range strings.Lines(string(out)) {
		// For a directory, the cache records the size and the modification time of each entry.
		file, err := os.Open(strings.TrimSuffix(line, "\n"))
		if err != nil {
			t.Fatal(err)
		}
		_ = file.Close() // nothing was read or written
	}
}
