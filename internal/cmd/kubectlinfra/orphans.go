package kubectlinfra

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// unmanaged is a guest of an account that has no ComputeContract in this installation.
type unmanaged struct {
	recovery.Guest
	repo string
}

func (c *client) recovery() recovery.Client { return recovery.Client{API: c.api.RESTClient()} }

// ownRepos returns the names of the AtprotoRepos for which the workspace has credentials.
func (c *client) ownRepos(ctx context.Context) ([]string, error) {
	repos, err := c.api.AtprotoRepos().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	var names []string
	for i := range repos.Items {
		if repo := &repos.Items[i]; repo.Spec.CredentialsRef != nil && repo.Spec.Access != v1alpha1.AccessNone {
			names = append(names, repo.Name)
		}
	}
	return names, nil
}

// unmanagedGuests returns the guests that have an award but no ComputeContract. It reads the awards
// of every account for which the workspace has credentials. server is the client for ComputeContracts.
func (c *client) unmanagedGuests(ctx context.Context, server *client) ([]unmanaged, error) {
	repos, err := c.ownRepos(ctx)
	if err != nil {
		return nil, err
	}
	var all []unmanaged
	for _, repo := range repos {
		guests, err := c.recovery().Guests(ctx, repo)
		if err != nil {
			return nil, err
		}
		for _, guest := range guests {
			if !slices.ContainsFunc(all, func(g unmanaged) bool { return g.Key == guest.Key }) {
				all = append(all, unmanaged{guest, repo})
			}
		}
	}
	contracts, err := server.api.ComputeContracts().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(g unmanaged) bool { return recovery.Manager(contracts.Items, g.Key) != nil }), nil
}

func findAward(guests []unmanaged, award string) (unmanaged, error) {
	i := slices.IndexFunc(guests, func(g unmanaged) bool { return g.Key == award })
	if i < 0 {
		return unmanaged{}, fmt.Errorf("award %q is not an orphan: run `kubectl infra orphans` to list the orphans", award)
	}
	return guests[i], nil
}

// newOrphans returns `kubectl infra orphans`.
func newOrphans(f *factory, s Streams) *cobra.Command {
	var release string
	cmd := &cobra.Command{
		Use:   "orphans",
		Short: "List or release guests that have no ComputeContract",
		Long: "List the guests that your accounts pay for but that have no ComputeContract, for example after a restore.\n\n" +
			"An orphan keeps running until you adopt or release it. Guests of other installations are listed separately.",
		Example: "  kubectl infra orphans\n  kubectl infra orphans --release AWARD",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := f.client()
			if err != nil {
				return err
			}
			contracts, err := f.contracts(c)
			if err != nil {
				return err
			}
			guests, err := c.unmanagedGuests(cmd.Context(), contracts)
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("release") {
				bidders := make([]string, len(guests))
				for i := range guests {
					bidders[i] = guests[i].Bidder
				}
				return printOrphans(s, guests, f.clusterIdentities().handles(cmd.Context(), bidders))
			}
			orphan, err := findAward(guests, release)
			if err != nil {
				return err
			}
			if err := c.recovery().Release(cmd.Context(), orphan.repo, release); err != nil {
				return err
			}
			_, err = fmt.Fprintf(s.Out, "award/%s released\n", release)
			return err
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cmd.Flags().StringVar(&release, "release", "", "Release the orphan with this award. The guest ends, and its host keeps the disk only for a limited time.")
	return cmd
}

func printOrphans(s Streams, guests []unmanaged, handles map[string]string) error {
	now := s.Clock.Now()
	header := []string{"AWARD", "REPO", "RECORD", "CONTRACT", "BIDDER", "PRICE", "AGE"}
	ours, others := [][]string{header}, [][]string{append(slices.Clone(header), "HEARTBEAT")}
	for _, g := range guests {
		record, contract := none, none
		if g.Subject != nil && g.Subject.Record != "" {
			_, key := market.SplitURI(g.Subject.Record)
			record, contract = strings.TrimPrefix(key.Path(), "computer.socialweb."), g.Subject.Contract
		}
		row := []string{plain(g.Key), g.repo, plain(record), plain(contract), plain(cmp.Or(handles[g.Bidder], g.Bidder)), plain(cmp.Or(g.Price, "<unknown>")), duration.HumanDuration(now.Sub(g.CreatedAt))}
		if g.Ours {
			ours = append(ours, row)
			continue
		}
		heartbeat := none
		if !g.Heartbeat.IsZero() {
			heartbeat = duration.HumanDuration(now.Sub(g.Heartbeat)) + " ago"
		}
		if g.Abandoned(now) {
			heartbeat += " (stale)"
		}
		others = append(others, append(row, heartbeat))
	}
	if len(ours) == 1 {
		fmt.Fprintln(s.Err, "No orphans found.")
	} else if err := table(s.Out, ours); err != nil {
		return err
	}
	if len(others) == 1 {
		return nil
	}
	fmt.Fprintln(s.Out, "\nGuests of other installations (if an installation is gone, run `kubectl infra takeover`):")
	return table(s.Out, others)
}
