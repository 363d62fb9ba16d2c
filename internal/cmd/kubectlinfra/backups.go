package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/secretoutput"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// backupsOptions contains the flags of `kubectl infra backups`.
type backupsOptions struct {
	Streams
	output, secret                string
	password, manifest, noHeaders bool
}

// newBackups returns `kubectl infra backups`.
func newBackups(f *factory, s Streams) *cobra.Command {
	o := &backupsOptions{Streams: s}
	cmd := &cobra.Command{
		Use:   "backups [(NAME | TYPE/NAME) [CONTRACT]]",
		Short: "List backups, or print their manifest or password",
		Long: "List a guest's backups in the storage, newest first, even if you have deleted the guest. Without a name, list the contracts that have backups.\n\n" +
			"With --print-password, an administrator can print the default password with which restic opens the guest's repository. " +
			"Without a name, it prints this installation's password, and one more line for each imported recovery key.",
		Example: "  kubectl infra backups\n  kubectl infra backups db\n  kubectl infra backups db --manifest > db.yaml\n" +
			"  kubectl infra backups db --print-password > restic.password",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0 && o.manifest || len(args) > 2:
				return usage(cmd, "specify one guest, as `kubectl infra backups` shows it")
			case o.password && (o.manifest || o.secret != ""):
				return usage(cmd, "--print-password cannot be combined with --manifest or --secret")
			case strings.HasSuffix(o.secret, "/"):
				return usage(cmd, "--secret %q has no name: use NAME or NAMESPACE/NAME", o.secret)
			case (o.password || o.manifest) && !slices.Contains([]string{"", "json", "yaml"}, o.output):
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
	cmd.Flags().BoolVar(&o.manifest, "manifest", false, "Print the Infra that was stored with the newest backup, without its share links.")
	cmd.Flags().StringVar(&o.secret, "secret", "", "Read the location that this Secret describes, as [NAMESPACE/]NAME. It is required only if no Infra names the Secret any longer.")
	completeFlag(cmd, "output", oneOf("json", "name", "wide", "yaml"))
	return cmd
}

func (o *backupsOptions) run(ctx context.Context, f *factory, args []string) error {
	c, err := f.client()
	if err != nil {
		return err
	}
	contracts, err := f.contracts(c)
	switch {
	case err != nil:
		return err
	case len(args) == 0 && o.password:
		passwords, err := contracts.Recovery().BackupPasswords(ctx)
		if err != nil {
			return err
		}
		return o.printPasswords(&guestdata.BackupAccess{Repository: "INFRA/CONTRACT", Passwords: passwords})
	case len(args) == 0:
		return o.printRepositories(ctx, c, contracts)
	}
	r, err := o.repository(ctx, f, contracts, args)
	switch {
	case err != nil:
		return err
	case o.password:
		access, err := guestdata.RepositoryAccess(ctx, contracts, r)
		if err != nil {
			return err
		}
		return o.printPasswords(access)
	case o.manifest:
		answer, err := contracts.Recovery().QueryBackups(ctx, r.BackupQuery)
		if answer.Manifest == nil {
			return cmp.Or(err, fmt.Errorf("no backup of %s has a manifest: take a new backup, or use kubectl infra create NAME --data PATH --from %[1]s@latest", r))
		}
		if err := o.keepUnpublished(ctx, c, answer.Manifest); err != nil {
			return err
		}
		o.warnOfSecrets(answer.Manifest)
		return o.encode(answer.Manifest, cmp.Or(o.output, "yaml"))
	}
	list, err := guestdata.StoredBackups(ctx, contracts, r)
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

// keepUnpublished makes a public manifest private unless its Infra still has a record. The user can have withdrawn that
// record since the backup.
func (o *backupsOptions) keepUnpublished(ctx context.Context, c *client.Client, manifest *v1alpha1.Infra) error {
	if manifest.Spec.Record == nil {
		return nil
	}
	d, err := c.Deployment(ctx, client.Target{Kind: client.Infras, Name: manifest.Name})
	if client.IsAbsent(err) || err == nil && d.Spec.Record == nil {
		compute.MakePrivate(&manifest.Spec)
		fmt.Fprintln(o.Err, "Warning: the manifest is private, because the Infra no longer has a record. To publish it again, set spec.private to false.")
		return nil
	}
	return err
}

// warnOfSecrets names the Secrets without which a manifest gets no guest.
func (o *backupsOptions) warnOfSecrets(infra *v1alpha1.Infra) {
	const missing = "Warning: the manifest does not contain the Secret %s: if it is lost, %s.\n"
	for _, bound := range infra.Spec.Secrets {
		fmt.Fprintf(o.Err, missing, printable.Line(bound.SecretRef.Name), "use kubectl infra recover, which restores it too")
	}
	for _, location := range infra.Spec.Backups {
		if location.SecretRef != nil {
			fmt.Fprintf(o.Err, missing, printable.Line(location.SecretRef.Name), "create it again")
		}
	}
}

// secretRef parses [NAMESPACE/]NAME.
func secretRef(text string) v1alpha1.SecretReference {
	namespace, name := path.Split(text)
	return v1alpha1.SecretReference{Namespace: strings.TrimSuffix(namespace, "/"), Name: name}
}

// repository returns the repository that the arguments name, even if its Infra or contract was deleted.
func (o *backupsOptions) repository(ctx context.Context, f *factory, contracts *client.Client, args []string) (r guestdata.BackupRepository, err error) {
	_, g, absent := f.contract(ctx, args)
	switch {
	case absent != nil && !client.IsAbsent(absent):
		return r, absent
	case absent == nil && g.Deployment.Declared(g.Contract) == nil:
		absent = client.NoSuchContract(g.Deployment, strconv.Quote(g.Contract))
	case absent == nil && o.secret == "":
		return guestdata.RepositoryOf(g), nil
	}
	_, ref, err := f.open(args[0])
	if err != nil {
		return r, err
	}
	q := recovery.BackupQuery{Name: ref.Name, Contract: cmp.Or(ref.Contract, strings.Join(args[1:], "")), Secret: secretRef(o.secret)}
	if r, err = guestdata.FindRepository(ctx, contracts, q); err != nil && absent != nil {
		err = fmt.Errorf("%w; %s", absent, err.Error())
	}
	return r, err
}

// printRepositories prints the repositories that it can read, and returns the errors of the others.
func (o *backupsOptions) printRepositories(ctx context.Context, c, contracts *client.Client) error {
	repositories, err := guestdata.BackupRepositories(ctx, c, contracts, secretRef(o.secret))
	if err != nil {
		return err
	}
	lists, rows := []guestdata.BackupList{}, [][]string{{"NAME", "STATE", "BACKUPS", "SIZE", "LAST BACKUP"}}
	for _, r := range repositories {
		answer, failed := contracts.Recovery().QueryBackups(ctx, r.BackupQuery)
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %s", r, failed.Error()))
		}
		if len(answer.Backups) == 0 {
			continue
		}
		state, last := "Deleted", answer.Backups[0]
		if d := r.Guest.Deployment; d != nil {
			state = cmp.Or(string(d.PhaseOf(r.Contract)), unknownCell)
		}
		row := []string{r.String(), state, strconv.Itoa(len(answer.Backups)), units.FormatSize(last.Size), agoCell(o.Clock.Now(), last.Time.Time)}
		if o.output == "name" {
			row = row[:1]
		}
		lists, rows = append(lists, guestdata.BackupList{Repository: r.String(), Items: answer.Backups}), append(rows, row)
	}
	switch {
	case o.output == "json" || o.output == "yaml":
		return cmp.Or(o.encode(map[string]any{"repositories": lists}, o.output), err)
	case len(lists) == 0 && err == nil:
		fmt.Fprintln(o.Err, "No backups found.")
		return nil
	case len(lists) == 0 || o.noHeaders || o.output == "name":
		rows = rows[1:]
	}
	return cmp.Or(table(o.Out, rows), err)
}

func (o *backupsOptions) printTable(list *guestdata.BackupList) error {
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
			row[0] = view.ShortID(b.ID)
		case "name":
			row = row[:1]
		}
		rows = append(rows, row)
	}
	return table(o.Out, rows)
}

// printPasswords prints only the passwords to standard output, so that restic can read them from a file.
func (o *backupsOptions) printPasswords(access *guestdata.BackupAccess) error {
	if err := secretoutput.Protect(o.rawOut); err != nil {
		return err
	}
	if o.output != "" {
		return o.encode(access, o.output)
	}
	fmt.Fprintf(o.Err, "The restic repository is %s in the workspace's default location.\n", access.Repository)
	if len(access.Passwords) > 1 {
		fmt.Fprintln(o.Err, "Give restic only one of these lines. The first is this installation's password, and the others belong to imported recovery keys.")
	}
	_, err := fmt.Fprintln(o.Out, strings.Join(access.Passwords, "\n"))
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
		if list, err := guestdata.Backups(ctx, contracts, declared); err == nil {
			for _, b := range list.Items {
				ids = append(ids, fmt.Sprintf("%s\t%s %s", view.ShortID(b.ID), b.Time.UTC().Format(time.RFC3339), b.Kind))
			}
		}
	}
	return ids, cobra.ShellCompDirectiveNoFileComp
}
