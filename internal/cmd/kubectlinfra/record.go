package kubectlinfra

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/client"
)

// newRecord returns `kubectl infra record`.
func newRecord(f *factory, s Streams) *cobra.Command {
	var exitCode bool
	var output string
	cmd := &cobra.Command{
		Use:   "record (NAME | TYPE/NAME)",
		Short: "Compare a deployment with its record at the PDS",
		Long: "Compare a deployment with its record at the PDS. The record is read directly from the PDS in the AtprotoRepo's " +
			"status, bypassing the API server.\n\n" +
			"'!' marks a difference. '+' marks a record field that the kind does not define; it is preserved and does not " +
			"count as a difference.\n\n" +
			"With --exit-code, the exit code is 0 for no differences, 1 for differences and 2 for an error, as with diff.",
		Example: "  kubectl infra record web\n\n" +
			"  # Print only the raw record\n  kubectl infra record web -o json\n\n" +
			"  # Report differences through the exit code\n  kubectl infra record web --exit-code",
		ValidArgsFunction: f.completeNames(1, client.Infras, client.EphemeralInfras),
		RunE: func(cmd *cobra.Command, args []string) error {
			differ, err := func() (bool, error) {
				switch {
				case len(args) != 1:
					return false, usage(cmd, "exactly one deployment is required, got %d", len(args))
				case !slices.Contains([]string{"", "json"}, output):
					return false, usage(cmd, "unable to match a printer suitable for the output format %q, allowed formats are: json", output)
				}
				c, d, err := f.deployment(cmd.Context(), args[0])
				if err != nil {
					return false, err
				}
				return showRecord(cmd.Context(), c, d.Target, s.Out, output)
			}()
			switch {
			case !exitCode:
				return err
			case err != nil:
				return &exit{code: 2, err: err}
			case differ:
				return &exit{code: 1}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "Exit with 1 if record and object differ, and with 2 on an error.")
	cmd.Flags().StringVarP(&output, "output", "o", "", "Output format. The only format is json, which prints the raw record.")
	completeFlag(cmd, "output", oneOf("json"))
	return cmd
}

func showRecord(ctx context.Context, c *client.Client, t client.Target, out io.Writer, output string) (differ bool, err error) {
	p, err := readPair(ctx, c, t)
	if err != nil {
		return false, err
	}
	rows, err := p.compare()
	if err != nil {
		return false, err
	}
	for _, r := range rows {
		differ = differ || r.mark == differs
	}
	if output == "json" {
		text, err := rawJSON(p.record)
		if err == nil {
			_, err = out.Write(text)
		}
		return differ, err
	}
	return differ, p.print(out, rows)
}

// rawJSON returns the record in atproto's JSON form.
func rawJSON(r *atproto.Record) ([]byte, error) {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if err := e.Encode(r.Value); err != nil {
		return nil, fmt.Errorf("record: %w", err)
	}
	return out.Bytes(), nil
}

// errPrivate means that a deployment has no record.
var errPrivate = errors.New("the deployment is private and has no record")
