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

// readMoves reads moves.txt, which lists the released name and the current name of internal types.
// It returns a function that replaces the released names in a line with the current names. Callers
// apply that function to each line of a release's list of exported declarations.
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
