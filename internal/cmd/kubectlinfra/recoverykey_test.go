package kubectlinfra

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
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

func testSecretOutputIsPrivate(t *testing.T, p plugin) {
	for _, command := range []string{"recovery-key export", "backups --print-password", "backups --print-password -o json"} {
		file, err := os.Create(filepath.Join(t.TempDir(), "secret"))
		require.NoError(t, err)
		require.NoError(t, file.Chmod(0o644))
		var errOut strings.Builder
		require.Zero(t, Run(t.Context(), append(strings.Fields(command), "--kubeconfig", p.Kubeconfig), Streams{Out: file, Err: &errOut}), &errOut)
		info, err := file.Stat()
		require.NoError(t, errors.Join(err, file.Close()))
		require.NotZero(t, info.Size(), command)
		require.Equal(t, os.FileMode(0o600), info.Mode(), command)
	}
}
