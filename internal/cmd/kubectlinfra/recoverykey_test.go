package kubectlinfra

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	textunicode "golang.org/x/text/encoding/unicode"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
)

func TestKeyFilesAsUsersSaveThem(t *testing.T) {
	keys := [][]byte{bytes.Repeat([]byte{0xab}, 32), bytes.Repeat([]byte{0xcd}, 32)}
	clean := recovery.FormatKeys(keys)
	utf16, err := textunicode.UTF16(textunicode.LittleEndian, textunicode.UseBOM).NewEncoder().String(clean)
	require.NoError(t, err)
	for name, text := range map[string]string{
		"clean": clean, "UTF-16": utf16, "byte order mark": "\ufeff" + clean, "CRLF": strings.ReplaceAll(clean, "\n", " \r\n"),
		"no final newline": strings.TrimSpace(clean), "comment": "# production\n\n" + clean,
	} {
		got, err := readKeys("-", strings.NewReader(text))
		require.NoError(t, err, name)
		require.Equal(t, keys, got, name)
	}
	for text, want := range map[string]string{
		"": "contains no recovery key", clean[:40]: "line 1", strings.Replace(clean, "cdcd", "cdce", 1): "line 2",
	} {
		_, err := readKeys("-", strings.NewReader(text))
		require.ErrorContains(t, err, want)
		require.NotRegexp(t, "abab|cdcd", err.Error(), "the error contains part of a key")
	}
}
