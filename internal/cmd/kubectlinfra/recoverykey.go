package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/secretoutput"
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
		Example: "  kubectl infra recovery-key export > recovery.key\n  kubectl infra recovery-key import recovery.key",
		Args:    noCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return usage(cmd, "specify export or import") },
	}
	cmd.AddCommand(&cobra.Command{
		Use: "export", Short: "Print this installation's key and all imported keys", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := secretoutput.Protect(s.rawOut); err != nil {
				return err
			}
			response, err := call(cmd.Context(), recovery.KeyRequest{})
			if err == nil {
				_, err = io.WriteString(s.Out, recovery.FormatKeys(response.Keys))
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
				fmt.Fprintln(s.withCommandName(s.Err), "New guests use this installation's own key. To save all keys, run: kubectl infra recovery-key export > all-recovery.key")
			}
			return err
		},
	})
	return cmd
}

// readKeys reads a key file, or stdin if the name is "-". Its errors never quote the content.
func readKeys(name string, stdin io.Reader) ([][]byte, error) {
	if strings.HasPrefix(name, recovery.KeyPrefix) {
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
	return recovery.ReadKeys(name, in)
}
