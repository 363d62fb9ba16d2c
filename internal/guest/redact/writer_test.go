package redact

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// A secret is masked even if it is split across writes. Without secrets, the output is unchanged.
func TestWriter(t *testing.T) {
	t.Parallel()
	secrets := map[string][]byte{"token": []byte("s3cr3t-token\n"), "key": []byte("BEGIN KEY\nabcabcabd\nshort\n"), "longer": []byte("s3cr3t-token-2")}
	rapid.Check(t, func(t *rapid.T) {
		pieces := rapid.SliceOf(rapid.SampledFrom([]string{"s3cr3t", "-token", "-2", "abc", "abd", "short", "\n", "BEGIN KEY", "x"})).Draw(t, "pieces")
		var all, cut, whole bytes.Buffer
		w := NewWriter(&cut, secrets)
		for _, piece := range pieces {
			all.WriteString(piece)
			if _, err := w.Write([]byte(piece)); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
		for _, secret := range []string{"s3cr3t-token", "abcabcabd", "BEGIN KEY"} {
			if bytes.Contains(cut.Bytes(), []byte(secret)) {
				t.Fatalf("secret %q is not masked in %q", secret, cut.String())
			}
		}
		w = NewWriter(&whole, nil)
		if _, err := w.Write(all.Bytes()); err != nil || !bytes.Equal(whole.Bytes(), all.Bytes()) {
			t.Fatalf("without secrets %q became %q, %v", all.String(), whole.String(), err)
		}
	})
}

func TestWriterMasksTheLongerOfTwoSecretsWithOnePrefix(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	w := NewWriter(&out, map[string][]byte{"short": []byte("s3cr3t"), "long": []byte("s3cr3t-and-more")})
	for _, b := range []byte("s3cr3t-and-more, s3cr3t-and") {
		_, err := w.Write([]byte{b})
		require.NoError(t, err)
	}
	require.NoError(t, w.Flush())
	require.Equal(t, "***, ***-and", out.String())
}
