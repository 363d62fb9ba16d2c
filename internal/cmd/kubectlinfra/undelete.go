package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/undelete"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newUndelete returns `kubectl infra undelete`.
func newUndelete(f *factory, s Streams) *cobra.Command {
	u := undelete.Options{Messages: s.Err, Clock: s.Clock}
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "undelete [(NAME | TYPE/NAME) [CONTRACT]]",
		Short: "List kept disks, or bring an ended guest back",
		Long: "Bring an ended guest back from the disk that its host has kept. Without arguments, list the kept disks.\n\n" +
			"The guest has its old files, host key, image, size and ports, but may get other addresses. Its user data does not run again. " +
			"A deleted Infra or contract returns with its spec, but without share links. " +
			"If the server has lost that spec, the contract is created with onPowerOff: Stop, and a missing deployment is created as a private Infra. " +
			"The guest of an EphemeralInfra that has ended also returns in an Infra.",
		Example: "  kubectl infra undelete\n  kubectl infra undelete db\n  kubectl infra undelete web front\n  kubectl infra undelete web front --award AWARD --replace",
		Args:    cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0 && (u.Award != "" || u.Replace):
				return usage(cmd, "specify the deployment that gets the guest, as in `kubectl infra undelete NAME --award AWARD`")
			case len(args) == 0:
				return f.listKeptDisks(cmd.Context(), s)
			case timeout <= 0:
				return usage(cmd, "--timeout must be positive, got %s", timeout)
			case len(args) == 2 && len(validation.IsDNS1123Label(args[1])) > 0:
				return usage(cmd, "contract %q is not a valid name: use at most 63 lower case letters, digits and '-'", args[1])
			case len(args) == 2:
				u.Contract = args[1]
			}
			c, r, err := f.open(args[0])
			if err != nil {
				return err
			}
			if r.Contract != "" && (u.Contract != "" || len(validation.IsDNS1123Label(r.Contract)) > 0) {
				return usage(cmd, "specify one contract, whose name has at most 63 lower case letters, digits and '-'")
			}
			u.Target, u.EitherKind, u.MayBeMistyped, u.Contract = r.Target, r.EitherKind, r.MayBeMistyped(), cmp.Or(u.Contract, r.Contract)
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			return runUndelete(ctx, c, u, s)
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras),
	}
	cmd.Flags().StringVar(&u.Award, "award", "", "The disk's award, as the list shows it. It is required if several disks match, or if the disk's name is lost.")
	cmd.Flags().BoolVar(&u.Replace, "replace", false, "If the contract has a guest, end that guest first, and bring it back if the undelete fails. This requires that its host keeps its disk too.")
	cmd.Flags().DurationVar(&timeout, "timeout", 15*time.Minute, "How long to wait until you can log in to the guest.")
	return cmd
}

// runUndelete restores a guest and prints the result. If several disks match, it lists them.
func runUndelete(ctx context.Context, c *client.Client, o undelete.Options, s Streams) error {
	t, contracts, err := undelete.Run(ctx, c, o)
	if ambiguous, ok := errors.AsType[*undelete.AmbiguousDiskError](err); ok {
		return cmp.Or(printKeptDisks(s.Err, s.Clock.Now(), ambiguous.Disks, []*client.Deployment{ambiguous.Deployment}, nil), err)
	}
	for _, contract := range contracts {
		fmt.Fprintf(s.Out, "%s contract/%s undeleted\n", t, contract)
	}
	return err
}

// listKeptDisks runs `kubectl infra undelete` without arguments.
func (f *factory) listKeptDisks(ctx context.Context, s Streams) error {
	c, err := f.client()
	if err != nil {
		return err
	}
	disks, err := undelete.KeptDisks(ctx, c, "")
	if err != nil {
		return err
	}
	if len(disks) == 0 {
		fmt.Fprintln(s.Err, "No kept disks found.")
		return nil
	}
	var deployments []*client.Deployment
	for _, k := range []*client.Kind{client.Infras, client.EphemeralInfras} {
		if err := c.Each(ctx, k, metav1.ListOptions{}, func(o runtime.Object) { deployments = append(deployments, view.AsDeployment(o)) }); err != nil {
			return err
		}
	}
	hosts := make([]string, len(disks))
	for i := range disks {
		hosts[i] = disks[i].Bidder
	}
	return printKeptDisks(s.Out, s.Clock.Now(), disks, deployments, f.clusterIdentities().Handles(ctx, hosts))
}

func printKeptDisks(w io.Writer, now time.Time, disks []undelete.KeptDisk, deployments []*client.Deployment, handles map[string]string) error {
	rows := [][]string{{"AWARD", "NAME", "CONTRACT", "HOST", "SIZE", "CREATED", "ENDED", "KEPT UNTIL"}}
	for i := range disks {
		disk := &disks[i]
		name, contract, known := disk.LastUseAmong(disks, deployments)
		if !known {
			name, contract = unknownCell, unknownCell
		}
		until := "<the host's PDS is unavailable>"
		switch disk.State {
		case recovery.DiskKept:
			until = keptUntilCell(now, disk.KeptUntil)
		case recovery.DiskEnding:
			until = "<the host has not answered>"
		}
		size := ptr.Deref(disk.Contract.Resources, v1alpha1.ComputeResources{})
		rows = append(rows, []string{
			quote(disk.Key), quote(name), quote(contract), quote(cmp.Or(handles[disk.Bidder], disk.Bidder)),
			sizeCell(size.CPU, size.Memory, size.Storage), agoCell(now, disk.DiskCreatedAt), agoCell(now, disk.EndedAt), until,
		})
	}
	return table(w, rows)
}
