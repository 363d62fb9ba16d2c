package released

import (
	"cmp"
	"os"
	"regexp"
	"strings"
	"testing"
)

const internalPrefix = "socialweb.computer/infra-apiserver/internal/"

var internalName = regexp.MustCompile(regexp.QuoteMeta(internalPrefix) + `[\w/]+\.\w+`)

// readMoves reads moves.txt, which maps the released names of internal types to their current
// names. It returns a function that applies this mapping to one line. The lines come from a
// released version's list of exported declarations.
func readMoves(t *testing.T) func(string) string {
	t.Helper()
	text, err := os.ReadFile("moves.txt")
	if err != nil {
		t.Fatal(err)
	}
	moves := map[string]string{}
	for line := range strings.Lines(string(text)) {
		names := strings.Fields(line)
		if len(names) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		if len(names) != 2 {
			t.Fatalf("moves.txt: %q must contain a released name and a current name", line)
		}
		moves[internalPrefix+names[0]] = internalPrefix + names[1]
	}
	return func(line string) string {
		return internalName.ReplaceAllStringFunc(line, func(name string) string { return cmp.Or(moves[name], name) })
	}
}
