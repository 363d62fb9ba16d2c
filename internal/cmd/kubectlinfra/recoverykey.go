package kubectlinfra

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	textunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
)

// A key file contains one key per line: the prefix, then the key and a checksum in hexadecimal.
// Blank lines and lines that start with # are ignored.
const (
	keyPrefix    = "infra-recovery-key-1:"
	checksumSize = 4
	maxKeyFile   = 64 << 10
)

// newRecoveryKey returns `kubectl infra recovery-key`.
func newRecoveryKey(f *factory, s Streams) *cobra.Command {
	call := func(ctx context.Context, request recovery.KeyRequest) (recovery.KeyResponse, error) {
		c, err := f.client()
		if err == nil {
			c, err = f.contracts(c)
		}
		if err != nil {
			return recovery.KeyResponse{}, err
		}
		return c.Recovery().Keys(ctx, request)
	}
	cmd := &cobra.Command{
		Use:   "recovery-key (export | import FILE)",
		Short: "Export or import the key that recovers guests after the store is lost",
		Long: "Export or import the key that recovers guests after the store is lost.\n\n" +
			"Anyone who has the key can log in as root to every guest of the installation. Store it like a root password.",
		Example: "  (umask 077; kubectl infra recovery-key export > recovery.key)\n  kubectl infra recovery-key import recovery.key",
		Args:    noCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return usage(cmd, "specify export or import") },
	}
	cmd.AddCommand(&cobra.Command{
		Use: "export", Short: "Print this installation's key and all imported keys", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			response, err := call(cmd.Context(), recovery.KeyRequest{})
			if err == nil {
				_, err = io.WriteString(s.Out, formatKeys(response.Keys))
			}
			return err
		},
	}, &cobra.Command{
		Use: "import (FILE | -)", Short: "Add the keys of another installation", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := readKeys(args[0], s.In)
			if err != nil {
				return err
			}
			response, err := call(cmd.Context(), recovery.KeyRequest{Import: keys})
			if err == nil {
				_, err = fmt.Fprintf(s.Out, "recovery keys imported: %d new, %d already known\n", response.Added, len(keys)-response.Added)
			}
			if err == nil && response.Added > 0 {
				fmt.Fprintln(s.withCommandName(s.Err), "New guests use this installation's own key. To save all keys, run: (umask 077; kubectl infra recovery-key export > all-recovery.key)")
			}
			return err
		},
	})
	return cmd
}

func formatKeys(keys [][]byte) string {
	var text strings.Builder
	for _, key := range keys {
		sum := sha256.Sum256(key)
		fmt.Fprintf(&text, "%s%x%x\n", keyPrefix, key, sum[:checksumSize])
	}
	return text.String()
}

// readKeys reads a key file, or stdin if the name is "-". Its errors never quote the content.
func readKeys(name string, stdin io.Reader) ([][]byte, error) {
	const remedy = "use the output of `kubectl infra recovery-key export`"
	if strings.HasPrefix(name, keyPrefix) {
		return nil, errors.New("the argument is a key: give the name of a file, or - for standard input")
	}
	in := stdin
	if name != "-" || stdin == nil {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer func() { _ = file.Close() }() // The file is only read.
		in = file
	}
	// PowerShell redirects output as UTF-16, and some editors add a byte order mark.
	text, err := io.ReadAll(transform.NewReader(io.LimitReader(in, maxKeyFile), textunicode.BOMOverride(transform.Nop)))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	var keys [][]byte
	for i, line := range regexp.MustCompile(`\r\n|\r|\n`).Split(string(text), -1) {
		if line = strings.ToLower(strings.TrimSpace(line)); line == "" || line[0] == '#' {
			continue
		}
		raw, _ := hex.DecodeString(strings.TrimPrefix(line, keyPrefix)) // The comparison below detects any damage.
		key := raw[:max(0, len(raw)-checksumSize)]
		if formatKeys([][]byte{key}) != line+"\n" {
			return nil, fmt.Errorf("%s, line %d: not a recovery key, or the key is damaged: %s", name, i+1, remedy)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s contains no recovery key: %s", name, remedy)
	}
	return keys, nil
}
