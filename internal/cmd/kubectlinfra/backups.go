package kubectlinfra

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// backupsOptions contains the flags of `kubectl infra backups`.
type backupsOptions struct {
	Streams
	output              string
	password, noHeaders bool
}

// newBackups returns `kubectl infra backups`.
func newBackups(f *factory, s Streams) *cobra.Command {
	o := &backupsOptions{Streams: s}
	cmd := &cobra.Command{
		Use:   "backups (NAME | TYPE/NAME) [CONTRACT]",
		Short: "List a guest's backups, or print their password",
		Long: "List a guest's backups, newest first. If there are many, the list omits some, and restic lists them all.\n\n" +
			"With --print-password, an administrator can print the default password, with which restic reads the backups. The name is then optional. " +
			"If you have imported recovery keys, each further line is the password of one of those keys.",
		Example: "  kubectl infra backups db\n  (umask 077; kubectl infra backups db --print-password > restic.password)",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0 && !o.password || len(args) > 2:
				return usage(cmd, "specify one guest, as `kubectl infra list` shows it")
			case o.password && !slices.Contains([]string{"", "json", "yaml"}, o.output):
				return usage(cmd, "unable to match a printer suitable for the output format %q, allowed formats are: json,yaml", o.output)
			case !slices.Contains([]string{"", "wide", "name", "json", "yaml"}, o.output):
				return usage(cmd, "unable to match a printer suitable for the output format %q, allowed formats are: json,name,wide,yaml", o.output)
			}
			return o.run(cmd.Context(), f, args)
		},
		ValidArgsFunction: f.completeContracts(client.Infras),
	}
	cmd.Flags().StringVarP(&o.output, "output", "o", "", "Output format. One of: (json, name, wide, yaml).")
	cmd.Flags().BoolVar(&o.noHeaders, "no-headers", false, "Do not print the names of the columns.")
	cmd.Flags().BoolVar(&o.password, "print-password", false, "Print the default password instead of the list. It decrypts all backups of the workspace that use it.")
	completeFlag(cmd, "output", oneOf("json", "name", "wide", "yaml"))
	return cmd
}

func (o *backupsOptions) run(ctx context.Context, f *factory, args []string) (err error) {
	var c *client.Client
	var g client.DeclaredGuest
	if len(args) == 0 {
		c, err = f.client()
	} else if c, g, err = f.contract(ctx, args); client.IsAbsent(err) {
		return fmt.Errorf("%w\nThe backups of a deleted Infra are kept in the restic repository INFRA/CONTRACT.\n"+
			"  To restore the newest one: create the Infra again with the same names and paths\n"+
			"  To list them: run restic snapshots; `kubectl infra backups --print-password` without a name prints the default password\n"+
			"  To restore another one: kubectl infra create NAME --data PATH --from INFRA/CONTRACT@ID", err)
	}
	if err == nil {
		c, err = f.contracts(c)
	}
	if err != nil {
		return err
	}
	if o.password {
		return o.printPasswords(ctx, c, g)
	}
	list, err := c.Backups(ctx, g)
	if err != nil {
		return err
	}
	if list.Problem != "" {
		fmt.Fprintln(o.Err, "Warning: "+list.Problem)
	}
	switch {
	case o.output == "json" || o.output == "yaml":
		return o.encode(list, o.output)
	case len(list.Items) == 0 && list.Problem == "" && o.output != "name":
		fmt.Fprintf(o.Err, "No backups found. To take one, run: kubectl infra backup %s\n", strings.Join(args, " "))
	}
	return o.printTable(list)
}

func (o *backupsOptions) printTable(list *client.BackupList) error {
	var rows [][]string
	if len(list.Items) > 0 && !o.noHeaders && o.output != "name" {
		rows = append(rows, []string{"ID", "TIME", "AGE", "SIZE", "KIND", "GENERATION"})
	}
	for _, b := range list.Items {
		kind := string(b.Kind)
		if b.Inconsistent {
			kind += ",Inconsistent"
		}
		row := []string{
			b.ID, b.Time.UTC().Format(time.RFC3339), strings.TrimSuffix(agoCell(o.Clock.Now(), b.Time.Time), " ago"),
			units.FormatSize(b.Size), kind, strconv.FormatInt(b.Generation, 10),
		}
		switch o.output {
		case "":
			row[0] = client.ShortID(b.ID)
		case "name":
			row = row[:1]
		}
		rows = append(rows, row)
	}
	return table(o.Out, rows)
}

// printPasswords prints only the passwords to standard output, so that restic can read them from a file.
func (o *backupsOptions) printPasswords(ctx context.Context, c *client.Client, g client.DeclaredGuest) error {
	access, err := c.BackupAccess(ctx, g)
	if err != nil {
		return err
	}
	if o.output != "" {
		return o.encode(access, o.output)
	}
	fmt.Fprintf(o.Err, "The restic repository is %s in the workspace's backup directory.\n", access.Repository)
	if len(access.Passwords) > 1 {
		fmt.Fprintln(o.Err, "Give restic only one of these lines. The first is this installation's password, and the others belong to imported recovery keys.")
	}
	_, err = fmt.Fprintln(o.Out, strings.Join(access.Passwords, "\n"))
	return err
}

// completeBackups completes the ID of a backup of the guest that the arguments name.
func (f *factory) completeBackups(cmd *cobra.Command, args []string, _ string) (ids []string, _ cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	contracts, g, err := f.guest(ctx, args)
	if declared, ok := g.(client.DeclaredGuest); ok && err == nil {
		if list, err := contracts.Backups(ctx, declared); err == nil {
			for _, b := range list.Items {
				ids = append(ids, fmt.Sprintf("%s\t%s %s", client.ShortID(b.ID), b.Time.UTC().Format(time.RFC3339), b.Kind))
			}
		}
	}
	return ids, cobra.ShellCompDirectiveNoFileComp
}
