package kubectlinfra

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/routing"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const defaultLinkLifetime = 24 * time.Hour

// shareOptions contains the argument and flags of `kubectl infra share`.
type shareOptions struct {
	Streams
	host, name, revoke string
	lifetime           units.Duration
	list               bool
}

// newShare returns `kubectl infra share`.
func newShare(f *factory, s Streams) *cobra.Command {
	o := &shareOptions{Streams: s, lifetime: units.Duration{Duration: defaultLinkLifetime}}
	cmd := &cobra.Command{
		Use:   "share [HOST]",
		Short: "Create, list or revoke the links that open a private route",
		Long: "Print a link that opens a private route. The link is shown only once, because the server stores only a hash of its token. " +
			"A route can have 16 valid links. Without a host, the command lists all links.",
		Example: "  kubectl infra share app.example.net --for 7d --name alice\n  kubectl infra share app.example.net --list\n" +
			"  kubectl infra share app.example.net --revoke alice",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			given, revoking := cmd.Flags().Changed, cmd.Flags().Changed("revoke")
			if len(args) == 0 && (revoking || given("for") || given("name")) {
				return usage(cmd, "specify the host of a route, as `kubectl infra expose` lists it")
			}
			o.host = routeHost(strings.Join(args, ""))
			c, err := f.client()
			switch {
			case err != nil:
				return err
			case o.list || len(args) == 0:
				return o.printLinks(cmd.Context(), c)
			case revoking:
				return o.revokeLink(cmd.Context(), c)
			}
			return o.share(cmd.Context(), c)
		},
		ValidArgsFunction: f.completeRoutes(func(r routing.Route, args []string) []string { return []string{r.Host}[min(len(args), 1):] }),
	}
	cmd.Flags().Var(&o.lifetime, "for", "How long the link works. With 0, it works until you revoke it.")
	cmd.Flags().StringVar(&o.name, "name", "", "The name by which you revoke the link. It defaults to a random name.")
	cmd.Flags().StringVar(&o.revoke, "revoke", "", "Revoke the link with this name, and close its connections.")
	cmd.Flags().BoolVar(&o.list, "list", false, "List the links instead of creating one.")
	cmd.MarkFlagsMutuallyExclusive("list", "revoke", "for")
	cmd.MarkFlagsMutuallyExclusive("list", "revoke", "name")
	completeFlag(cmd, "revoke", f.completeRoutes(func(r routing.Route, args []string) (names []string) {
		for _, l := range r.Links {
			if slices.Contains(args, r.Host) {
				names = append(names, l.Name)
			}
		}
		return names
	}))
	return cmd
}

// routeHost returns the host of the route that a user has named, in any letter case or by its URL.
// It returns an argument without a host unchanged, so that the argument matches no route.
func routeHost(arg string) string {
	host := arg
	if u, err := url.Parse(arg); err == nil && u.Host != "" {
		host = u.Host
	}
	host, _ = routing.ParseRouteHost((&url.URL{Host: host}).Hostname())
	return cmp.Or(host, arg)
}

// routes returns the routes of the host. There are several only if deployments compete for the host.
func (o *shareOptions) routes(t *routing.RouteTable) ([]routing.Route, error) {
	routes := slices.DeleteFunc(slices.Clone(t.Routes), func(r routing.Route) bool { return r.Host != o.host })
	if len(routes) > 0 {
		return routes, nil
	}
	advice := "to list the routes, run kubectl infra expose"
	if i := slices.IndexFunc(t.Routes, func(r routing.Route) bool { return r.Guest == o.host }); i >= 0 {
		advice = "specify a host of that guest, such as " + t.Routes[i].Host
	}
	return nil, fmt.Errorf("no route has the host %q: %s", o.host, advice)
}

func (o *shareOptions) share(ctx context.Context, c *client.Client) error {
	var r routing.Route
	var link v1alpha1.RouteLink
	var address string
	err := routing.EditRoutes(ctx, c, func(t *routing.RouteTable) (*client.Deployment, error) {
		routes, err := o.routes(t)
		switch {
		case err != nil:
			return nil, err
		case !t.Holds(routes[0].Deployment, o.host):
			return nil, fmt.Errorf("%d deployments use the host %s: keep one route, and remove the others with kubectl infra expose NAME --host %[2]s --remove", len(routes), o.host)
		case routes[0].Access == v1alpha1.RoutePublic:
			return nil, fmt.Errorf("%s is public, so it needs no link: share %s", o.host, routes[0].URL)
		}
		r = routes[0]
		link, address, err = r.AddLink(o.name, o.Clock.Now(), o.lifetime.Duration)
		return r.Store(), err
	})
	if err != nil {
		return err
	}
	return o.printURL(r, linkNote(r.Host, link), address)
}

func (o *shareOptions) revokeLink(ctx context.Context, c *client.Client) error {
	t, err := routing.Routes(ctx, c)
	if err != nil {
		return err
	}
	routes, err := o.routes(t)
	if err != nil {
		return err
	}
	if found, err := routing.RevokeLink(ctx, c, o.host, o.revoke); err != nil || !found {
		return cmp.Or(err, fmt.Errorf("%s has no link %q: to list the links, run kubectl infra share %[1]s --list", o.host, o.revoke))
	}
	r := routes[0]
	if r.Access == v1alpha1.RoutePublic {
		fmt.Fprintf(o.Err, "Warning: %s is public, so anyone can still open it\n", r.Host)
	}
	_, err = fmt.Fprintf(o.Out, "route/%s link/%s revoked\n", r.Host, o.revoke)
	return err
}

func (o *shareOptions) printLinks(ctx context.Context, c *client.Client) error {
	t, err := routing.Routes(ctx, c)
	if err == nil && o.host != "" {
		t.Routes, err = o.routes(t)
	}
	if err != nil {
		return err
	}
	rows := [][]string{{"HOST", "NAME", "EXPIRES"}}
	for _, r := range t.Routes {
		for _, l := range r.ValidLinks(o.Clock.Now()) {
			expires := "never"
			if l.ExpiresAt != nil {
				expires = keptUntilCell(o.Clock.Now(), l.ExpiresAt.Time)
			}
			rows = append(rows, []string{r.Host, l.Name, expires})
		}
	}
	if len(rows) == 1 {
		fmt.Fprintln(o.Err, "No valid links found. To create one, run: kubectl infra share HOST")
		return nil
	}
	return table(o.Out, rows)
}

// linkNote tells the user how long a new link works, and how to revoke it.
func linkNote(host string, l v1alpha1.RouteLink) string {
	until := "you revoke it"
	if l.ExpiresAt != nil {
		until = l.ExpiresAt.UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("Anyone who has this link can open the page until %s.\nTo revoke the link, run: kubectl infra share %s --revoke %s", until, host, l.Name)
}

// printURL prints a route's problems and a note to standard error, and only the URL to standard output.
func (s Streams) printURL(r routing.Route, note, address string) error {
	for _, problem := range r.Problems {
		fmt.Fprintln(s.Err, "Warning: "+problem)
	}
	fmt.Fprintln(s.Err, note)
	_, err := fmt.Fprintln(s.Out, address)
	return err
}

// completeRoutes returns a completer that collects its values from each route.
func (f *factory) completeRoutes(values func(r routing.Route, args []string) []string) completer {
	return func(cmd *cobra.Command, args []string, _ string) (out []string, _ cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		if c, err := f.client(); err == nil {
			if t, err := routing.Routes(ctx, c); err == nil {
				for _, r := range t.Routes {
					out = append(out, values(r, args)...)
				}
			}
		}
		return out, cobra.ShellCompDirectiveNoFileComp
	}
}
