package kubectl

import (
	"io/fs"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/atproto/oauth"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testtranscript"
	"socialweb.computer/infra-apiserver/lexicons"
)

const atprotoPage = "../../docs/atproto.md"

func TestAtprotoPageTranscripts(t *testing.T) {
	t.Parallel()
	testneed.Programs(t, "curl", "jq")
	checkout := t.TempDir()
	shell := testtranscript.Shell{Dir: checkout, Env: startWithGuests(t, checkout).Command(t.Context()).Env}
	testtranscript.Walkthrough(t, "../../README.md").Then(testtranscript.Read(t, atprotoPage, "")).Follow(t, shell)
}

// An OAuth session can write only the collections in its scopes, so they include those without a lexicon.
func TestAtprotoPageNamesEveryScopeAndCollection(t *testing.T) {
	t.Parallel()
	page := readPage(t, atprotoPage)
	for _, scope := range oauth.Scopes() {
		want := "the scope `" + scope + "`"
		if collection, found := strings.CutPrefix(scope, "repo:"); found {
			want = "\n| `" + collection + "` |"
		}
		if !strings.Contains(page, want) {
			t.Errorf("%s must contain %q", atprotoPage, want)
		}
	}
	require.NoError(t, fs.WalkDir(lexicons.FS, "computer", func(file string, _ fs.DirEntry, err error) error {
		if path.Ext(file) == ".json" {
			collection := strings.ReplaceAll(strings.TrimSuffix(file, ".json"), "/", ".")
			require.Contains(t, oauth.Scopes(), "repo:"+collection)
		}
		return err
	}))
}
