package cases

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// testLink is a link to a test in README.md: [TestName/case](path).
var testLink = regexp.MustCompile(`\[(Test\w+)(?:/([\w -]+))?\]\(([\w./-]+)\)`)

// Every case in README.md links to at least one test, and each linked test exists in the linked
// file.
func TestEveryCaseHasItsTests(t *testing.T) {
	doc, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	cases := 0
	for line := range strings.Lines(string(doc)) {
		if !strings.HasPrefix(line, "| C") {
			continue
		}
		cases++
		if strings.Count(line, " | ") != 3 {
			t.Errorf("the row does not have four columns: %s", line)
		}
		links := testLink.FindAllStringSubmatch(line, -1)
		if len(links) == 0 {
			t.Errorf("the row links to no test: %s", line)
		}
		for _, l := range links {
			name, sub, file := l[1], l[2], filepath.FromSlash(l[3])
			source, err := os.ReadFile(file)
			switch {
			case err != nil:
				t.Error(err)
			case !strings.Contains(string(source), "\nfunc "+name+"(t *testing.T)"):
				t.Errorf("%s has no %s", l[3], name)
			case sub != "" && !strings.Contains(string(source), `{"`+sub+`",`):
				t.Errorf("%s has no case %q of %s", l[3], sub, name)
			}
		}
	}
	if cases < 35 {
		t.Errorf("got %d cases, want at least 35", cases)
	}
}
