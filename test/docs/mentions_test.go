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

// mention matches a page of the manual in a message, an alert, a chart or a comment.
var mention = regexp.MustCompile(`\b(docs/[a-z/-]+\.md)(?:#([a-z0-9-]+))?`)

func TestPagesThatTheSourcesMentionExist(t *testing.T) {
	t.Parallel()
	require.Empty(t, brokenMentions(t, os.DirFS("../..")))
}

func TestBrokenMentionsAreFound(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"cmd/a.go mentions docs/a.md#gone", "cmd/a.go mentions docs/b.md"}, brokenMentions(t, fstest.MapFS{
		"README.md": {},
		"docs/a.md": {Data: []byte("# Here")},
		"cmd/a.go":  {Data: []byte("docs/a.md docs/a.md#here docs/a.md#gone docs/b.md")},
	}))
}

func brokenMentions(t *testing.T, files fs.FS) (broken []string) {
	t.Helper()
	pages := readPages(t, files)
	require.NoError(t, fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case entry.IsDir() && (isBuildOutput(entry) || name == "test/docs"):
			return fs.SkipDir
		case !slices.Contains([]string{".go", ".yaml", ".json", ".txt", ".sh", ".js", ".service"}, path.Ext(name)):
			return nil
		}
		source, err := fs.ReadFile(files, name)
		if !strings.Contains(string(source), "docs/") {
			return err
		}
		for _, match := range mention.FindAllStringSubmatch(string(source), -1) {
			if page, found := pages[match[1]]; !found || match[2] != "" && !slices.Contains(anchors(page), match[2]) {
				broken = append(broken, name+" mentions "+match[0])
			}
		}
		return nil
	}))
	return broken
}
