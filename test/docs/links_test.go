package docs

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

var (
	codeBlock   = regexp.MustCompile("(?s)\n *```.*?\n *```")
	codeSpan    = regexp.MustCompile("`[^`\n]*`")
	link        = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	htmlAnchor  = regexp.MustCompile(`<a id="([^"]+)">`)
	punctuation = regexp.MustCompile(`[^\pL\pN_ -]`)
)

// TestLinks checks that every relative link points to an existing file. It also checks that every
// anchor points to an existing heading.
func TestLinks(t *testing.T) {
	t.Parallel()
	for _, broken := range brokenLinks(t, os.DirFS("../..")) {
		t.Errorf("%s: the file or anchor does not exist", broken)
	}
}

// TestBrokenLinksAreFound checks the checker itself.
func TestBrokenLinksAreFound(t *testing.T) {
	t.Parallel()
	files := fstest.MapFS{
		"docs/a.md": {Data: []byte("# The `guest's` clock\n<a id=\"down\"></a>\n```\n# comment\n[code](no.md)\n```\n[ok](#down) [ok](../README.md)")},
		"README.md": {Data: []byte("[ok](docs) [ok](docs/a.md#the-guests-clock) [ok](https://example.com) [bad](b.md) [bad](docs/a.md#comment)")},
	}
	require.Equal(t, []string{"README.md links to b.md", "README.md links to docs/a.md#comment"}, brokenLinks(t, files))
}

func brokenLinks(t *testing.T, files fs.FS) (broken []string) {
	t.Helper()
	pages := readPages(t, files)
	for name, text := range pages {
		for _, match := range link.FindAllStringSubmatch(codeSpan.ReplaceAllString(text, ""), -1) {
			if strings.Contains(match[1], ":") {
				continue
			}
			target := name
			file, anchor, _ := strings.Cut(match[1], "#")
			if file != "" {
				target = path.Join(path.Dir(name), file)
			}
			if _, err := fs.Stat(files, target); err != nil || anchor != "" && !slices.Contains(anchors(pages[target]), anchor) {
				broken = append(broken, name+" links to "+match[1])
			}
		}
	}
	slices.Sort(broken)
	return broken
}

// readPages returns the text of each Markdown file, without code blocks. It skips hidden directories and build output.
func readPages(t *testing.T, files fs.FS) map[string]string {
	t.Helper()
	pages := map[string]string{}
	require.NoError(t, fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case entry.IsDir() && isBuildOutput(entry):
			return fs.SkipDir
		case path.Ext(name) != ".md":
			return nil
		}
		data, err := fs.ReadFile(files, name)
		pages[name] = codeBlock.ReplaceAllString(string(data), "")
		return err
	}))
	require.Contains(t, pages, "README.md")
	return pages
}

// isBuildOutput also returns true for a hidden directory.
func isBuildOutput(dir fs.DirEntry) bool {
	return dir.Name()[0] == '.' || slices.Contains([]string{"bin", "dist", "node_modules"}, dir.Name())
}

// anchors returns the link targets in a page. These are its explicit anchors and the anchors that
// sites such as GitHub generate for headings.
func anchors(text string) (names []string) {
	for _, match := range heading.FindAllStringSubmatch(text, -1) {
		names = append(names, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-"))
	}
	for _, match := range htmlAnchor.FindAllStringSubmatch(text, -1) {
		names = append(names, match[1])
	}
	return names
}
