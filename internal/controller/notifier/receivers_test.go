package notifier

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/problem"
)

func TestForeignTextStaysTextWithinTheLimits(t *testing.T) {
	p := fault("db", "Notice")
	p.Message, p.Command = strings.Repeat("``` @everyone <!channel> [x](https://a.test) é", 30), []string{"sftp", "db"}
	many := batch{appeared: slices.Repeat([]problem.Problem{p}, 100)}
	plain, _ := encode(compose("heading", many, FormatText), FormatText)
	require.Less(t, len(plain), 4096)

	body, mediaType := encode(compose("heading", many, FormatJSON), FormatJSON)
	require.Equal(t, "application/json", mediaType)
	var chat map[string]string
	require.NoError(t, json.Unmarshal(body, &chat))
	require.LessOrEqual(t, len([]rune(chat["text"])), 2000)
	require.Regexp(t, "^```\n[^`@<>]+\n```$", chat["text"])
	for _, text := range []string{string(plain), chat["text"]} {
		require.Regexp(t, `(?s)kubectl infra sftp db.*omits 9\d more`, text)
		require.NotContains(t, text, "://")
	}
}

func TestErrorsOmitTheURL(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/secret/moved":
			http.Redirect(w, r, "/secret", http.StatusFound)
		case "/secret/unknown":
			fmt.Fprint(w, "OK (not found)")
		case "/secret/dropped":
			panic(http.ErrAbortHandler)
		}
	})
	plain, untrusted := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plain.Close()
	defer untrusted.Close()
	file := filepath.Join(t.TempDir(), "url")
	for address, want := range map[string]string{
		plain.URL + "/secret/moved": "302 Found", plain.URL + "/secret/unknown": "does not know", plain.URL + "/secret/dropped": "the receiver",
		untrusted.URL + "/secret": "certificate", plain.URL + "/secret\nmore": "only one URL", "secret": "only one URL",
	} {
		require.NoError(t, os.WriteFile(file, []byte(address), 0o600))
		err := Receivers{URLFile: file, PingURLFile: file}.Test(t.Context(), io.Discard)
		require.ErrorContains(t, err, want)
		require.NotRegexp(t, `secret|127\.0`, err.Error())
	}
	require.EqualError(t, Receivers{URLFile: plain.URL, Format: "xml"}.Validate("file", "format", "ping"),
		"file: must be the absolute path of a file that contains the URL\nformat \"xml\": must be text or json")
}

func TestURLFileAsEditorsSaveIt(t *testing.T) {
	const address = "https://example.com/topic"
	utf16 := "\xff\xfe" + strings.Join(strings.Split(address, ""), "\x00") + "\x00"
	for _, text := range []string{address, "\ufeff" + address + "\r\n", utf16} {
		file := filepath.Join(t.TempDir(), "url")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		got, err := readURL(file)
		require.NoError(t, err)
		require.Equal(t, address, got)
	}
}

func TestURLWithACommentIsRefused(t *testing.T) {
	file := filepath.Join(t.TempDir(), "url")
	require.NoError(t, os.WriteFile(file, []byte("https://example.com/topic # mine"), 0o600))
	_, err := readURL(file)
	require.ErrorContains(t, err, "only one URL")
}
