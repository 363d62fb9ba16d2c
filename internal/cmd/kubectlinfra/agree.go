package kubectlinfra

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/secrets"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newAgree returns `kubectl infra agree`.
func newAgree(f *factory, s Streams) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "agree (NAME | TYPE/NAME) [CONTRACT]",
		Short: "Approve a contract's SSH keys, and the recipients of its Secret, backups and connections",
		Long: "Approve a contract's SSH keys and data, and the recipients of its Secret, backups and connections, after they changed in the record. " +
			"The approval includes the running guest, even an adopted one. Without --yes, the command shows what you would approve, and asks at a terminal. " +
			"You need read access to the Secrets, and for everything else the permission to log in to guests.",
		Example: "  kubectl infra agree web front\n  kubectl infra agree web front --yes",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return agree(cmd.Context(), f, args, yes, s)
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "Approve the recipients that are shown.")
	return cmd
}

func agree(ctx context.Context, f *factory, args []string, yes bool, s Streams) error {
	c, g, err := f.contract(ctx, args)
	if err != nil {
		return err
	}
	contracts, err := f.contracts(c)
	if err != nil {
		return err
	}
	a, err := secrets.ReadAgreement(ctx, contracts, g)
	if err != nil {
		return err
	}
	if err := showAgreement(s, a); err != nil {
		return err
	}
	switch {
	case yes:
	case prompt.IsTerminal(s.In):
		fmt.Fprint(s.Err, "\nThis approves all of the above. ")
		if err := s.askToContinue(ctx, "nothing was approved"); err != nil {
			return err
		}
	default:
		fmt.Fprintln(s.Err, "\nNothing was approved. To approve this, repeat the command with --yes.")
		return nil
	}
	if err := secrets.Agree(ctx, c, a); err != nil {
		return err
	}
	_, err = fmt.Fprintf(s.Out, "\n%s contract/%s agreed\n", g.Deployment.Target, g.Contract)
	return err
}

// showAgreement prints the fields of a contract that determine who can read its Secret, and who can
// read or delete its backups.
func showAgreement(s Streams, a *secrets.Agreement) error {
	c := a.Declared
	or := func(values []string, otherwise string) string {
		if len(values) == 0 {
			return otherwise
		}
		return strings.Join(values, ", ")
	}
	quoted := func(values ...string) []string { // Empty values are omitted.
		var out []string
		for _, v := range values {
			if v != "" {
				out = append(out, quote(v))
			}
		}
		return out
	}
	var rows [][]string
	if a.Secret != nil {
		rows = append(rows, []string{"Secret:", a.Secret.SecretRef.Name})
	}
	rows = append(rows, [][]string{
		{"Hosted by:", or(c.BidderDIDs, "any bidder that the installation allows")},
		{"SSH keys:", or(quoted(c.SSHAuthorizedKeys...), "none in the contract")},
		{"Image:", or(quoted(c.Image), none)},
		{"User data:", or(quoted(c.UserData), none)},
	}...)
	for _, status := range a.Deployment.Status.Contracts {
		if status.Name == c.Name && status.Winner != "" {
			rows = append(rows, []string{"Current host:", quote(status.Winner)})
		}
	}
	for _, connection := range a.Connections {
		rows = append(rows, []string{"Connection:", fmt.Sprintf("from %s to %s:%d", connection.From, connection.To, connection.Port)})
	}
	if script := c.Data.Script(); script != "" {
		rows = append(rows, []string{"Prepare:", quote(script)})
	}
	if a.Backup != nil {
		now, was := dataRows(c.Data), dataRows(a.ApprovedData)
		for i, row := range now {
			if a.ApprovedData != nil && row[1] != was[i][1] {
				row[1] += " (was " + was[i][1] + ")"
			}
			rows = append(rows, row)
		}
	}
	return table(s.Out, rows)
}

// dataRows returns one row for each field of a contract's data.
func dataRows(d *v1alpha1.ContractData) [][]string {
	var paths, excluded []string
	from := "the newest backup"
	if d != nil {
		for _, path := range d.Paths {
			paths = append(paths, quote(path))
		}
		for _, pattern := range d.Exclude {
			excluded = append(excluded, quote(pattern))
		}
		if from = cmp.Or(d.From, from); d.RestoreToken != "" {
			from += " with the token " + quote(d.RestoreToken)
		}
	}
	return [][]string{
		{"Data paths:", cmp.Or(strings.Join(paths, ", "), none)},
		{"Excluded:", cmp.Or(strings.Join(excluded, ", "), none)},
		{"Restore from:", from},
		{"Back up every:", units.FormatDuration(d.Every())},
		{"Days to keep:", strconv.Itoa(d.Days())},
		{"Longest pause:", units.FormatDuration(d.MaxPause())},
		{"Size limit:", units.FormatSize(d.SizeLimit())},
	}
}
