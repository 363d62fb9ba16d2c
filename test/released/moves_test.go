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

// readMoves returns a function that updates one line from a released version's list of exported
// declarations. The function replaces the names of internal types in that line with their current
// names from moves.txt.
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
