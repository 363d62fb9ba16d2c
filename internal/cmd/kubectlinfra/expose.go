package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/routing"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// exposeOptions contains the arguments and flags of `kubectl infra expose`.
type exposeOptions struct {
	Streams
	ref    client.Reference
	port   int32
	hosts  []string
	output string
	// accessGiven is true if the command line contains --public with any value.
	public, accessGiven, remove bool
	// asLocalhostGiven is true if the command line contains --as-localhost with any value.
	asLocalhost, asLocalhostGiven bool
	timeout                       time.Duration
	// listen is the gateway's port for --tcp. It is 0 unless listenGiven is true.
	listen           int32
	tcp, listenGiven bool
}

// newExpose returns `kubectl infra expose`.
func newExpose(f *factory, s Streams) *cobra.Command {
	o := &exposeOptions{Streams: s}
	cmd := &cobra.Command{
		Use:   "expose [(NAME | TYPE/NAME) [CONTRACT] [PORT]]",
		Short: "Give a name or a TCP port to a service in a guest, or list them",
		Long: "Give a name to an HTTP port on a guest's loopback interface, and print its URL. The route is private unless you specify --public. " +
			"For a private route without a valid link, the command prints a link that works for one day.\n\n" +
			"If the gateway obtains its own certificates, the command waits until the name answers, or names the cause. The route stays in either case.\n\n" +
			"With --tcp, the command instead opens a port of the gateway's machine, for a service that does not speak HTTP. That port stays the same when the guest moves.\n\n" +
			"Without a port, the command lists the routes and their problems.",
		Example: "  kubectl infra expose web 8080\n  kubectl infra expose web front 8080 --host example.net --host www.example.net --public\n" +
			"  kubectl infra expose git 2222 --tcp --public\n  kubectl infra expose\n  kubectl infra expose --host app.example.net --remove",
		Args: cobra.MaximumNArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.accessGiven = cmd.Flags().Changed("public")
			o.asLocalhostGiven = cmd.Flags().Changed("as-localhost")
			o.listenGiven = cmd.Flags().Changed("listen")
			if cmd.Flags().Changed("host") && len(o.hosts) == 0 && o.remove {
				return usage(cmd, "--host is empty: specify the name of the route to remove")
			}
			if err := o.parse(f, args); err != nil {
				return usage(cmd, "%v", err)
			}
			if err := cmp.Or(o.checkTCPFlags(), o.checkFlags()); err != nil {
				return usage(cmd, "%v", err)
			}
			if err := o.parseHosts(); err != nil {
				return usage(cmd, "--host: %v", err)
			}
			c, err := f.client()
			switch {
			case err != nil:
				return err
			case o.tcp && o.remove:
				return o.removeTCP(cmd.Context(), f)
			case o.tcp && o.port != 0:
				return o.exposeTCP(cmd.Context(), f, c)
			case o.remove:
				for _, host := range o.hostsOrDefault() {
					err = errors.Join(err, o.removeRoute(cmd.Context(), c, host))
				}
				return err
			case o.port != 0:
				return o.expose(cmd.Context(), f, c)
			}
			return o.list(cmd.Context(), f)
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras),
	}
	cmd.Flags().StringSliceVar(&o.hosts, "host", nil, "The DNS name. Repeat the flag for more names. On a development server, it defaults to NAME.localhost.")
	cmd.Flags().BoolVar(&o.public, "public", false, "Admit everyone. To make a public route private again, specify --public=false.")
	cmd.Flags().BoolVar(&o.asLocalhost, "as-localhost", false,
		"Present the requests of a private route as if they were for localhost. Use it if the service answers 403, as JupyterLab and Vite do. To undo it, pass --as-localhost=false.")
	cmd.Flags().BoolVar(&o.tcp, "tcp", false, "Open a TCP port of the gateway's machine instead of a name, which requires --public. Also selects such ports in the list, and for --remove.")
	cmd.Flags().Int32Var(&o.listen, "listen", 0, "With --tcp, the port that clients connect to. It defaults to the guest's port, which a local guest cannot share with the gateway.")
	cmd.Flags().BoolVar(&o.remove, "remove", false, "Remove the route and its links.")
	cmd.Flags().DurationVar(&o.timeout, "timeout", 2*time.Minute, "How long to wait until the name answers over HTTPS, or until the TCP port is open. With 0, the command does not wait.")
	cmd.Flags().StringVarP(&o.output, "output", "o", "", "Output format of the list. One of: (json, yaml).")
	completeFlag(cmd, "host", f.completeRoutes(func(r routing.Route, _ []string) []string { return []string{r.Host} }))
	completeFlag(cmd, "output", oneOf("json", "yaml"))
	return cmd
}

func (o *exposeOptions) parse(f *factory, args []string) (err error) {
	if last := len(args) - 1; last == 2 || last == 1 && (!o.remove || strings.Trim(args[1], "0123456789") == "") {
		port, err := strconv.ParseUint(args[last], 10, 16)
		if err != nil && len(o.hosts) > 0 && strings.Contains(args[last], ".") {
			return fmt.Errorf("invalid port %q: for a second name, repeat --host", args[last])
		} else if err != nil || port == 0 {
			return fmt.Errorf("invalid port %q: specify the port on which the service listens in the guest, 1 to 65535", args[last])
		}
		o.port, args = int32(port), args[:last]
	}
	if len(args) > 0 {
		o.ref, err = f.reference(args[0], client.Infras, client.EphemeralInfras)
	}
	if err == nil && len(args) == 2 {
		if o.ref.Contract != "" {
			return fmt.Errorf("%s already names a contract: remove the argument %q", args[0], args[1])
		}
		o.ref.Contract = args[1]
	}
	return err
}

func (o *exposeOptions) checkFlags() error {
	switch {
	case o.accessGiven && o.remove:
		return errors.New("--public cannot be combined with --remove: remove one of the flags")
	case o.accessGiven && o.port == 0:
		return errors.New("--public requires a guest and a port: specify both, as `kubectl infra expose` lists them")
	case o.asLocalhostGiven && (o.remove || o.port == 0):
		return errors.New("--as-localhost applies only when you expose a port: specify a guest and a port, without --remove")
	case len(o.hosts) > 0 && o.ref.Name != "" && o.port == 0 && !o.remove:
		return errors.New("specify the port on which the service listens in the guest")
	case o.remove && len(o.hosts) == 0 && o.ref.Name == "" && !o.listenGiven:
		return errors.New("--remove requires a guest or --host, or --tcp with --listen")
	case o.output != "" && (o.remove || o.port != 0 || o.output != "json" && o.output != "yaml"):
		return fmt.Errorf("invalid --output %q: only the list has an output format, which is json or yaml", o.output)
	}
	return nil
}

// parseHosts converts the names to the form that routes have, and removes repetitions.
func (o *exposeOptions) parseHosts() error {
	var hosts []string
	for _, text := range o.hosts {
		host, err := routing.ParseRouteHost(text)
		if (o.remove || o.port == 0) && text != "" { // Any URL of an existing route selects it.
			host = routeHost(strings.TrimSpace(text))
		} else if err != nil {
			return err
		}
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	o.hosts = hosts
	return nil
}

// hostsOrDefault returns one empty name if the command line has none.
func (o *exposeOptions) hostsOrDefault() []string {
	if len(o.hosts) == 0 {
		return []string{""}
	}
	return o.hosts
}

// deployment returns nil if the command line names no guest.
func (o *exposeOptions) deployment(ctx context.Context, t *routing.RouteTable) (*client.Deployment, error) {
	if o.ref.Name == "" {
		return nil, nil
	}
	return t.Find(ctx, o.ref)
}

// leadsTo reports whether the target of a route matches the guest and the port on the command line. The named deployment can be nil.
func (o *exposeOptions) leadsTo(named, d *client.Deployment, contract string, port int32) bool {
	return cmp.Or(named, d) == d && cmp.Or(o.ref.Contract, contract) == contract && cmp.Or(o.port, port) == port
}

// contractOf returns the contract that the command line names, or else the only one.
func (o *exposeOptions) contractOf(d *client.Deployment) (string, error) {
	switch {
	case o.ref.Contract == "":
		return d.OnlyContract()
	case d.Declared(o.ref.Contract) == nil:
		return "", client.NoSuchContract(d, strconv.Quote(o.ref.Contract))
	}
	return o.ref.Contract, nil
}

// selected returns the routes that match the guest and the port on the command line, and the host unless it is empty.
func (o *exposeOptions) selected(ctx context.Context, t *routing.RouteTable, host string) (*client.Deployment, []routing.Route, error) {
	d, err := o.deployment(ctx, t)
	if err != nil {
		return nil, nil, err
	}
	return d, slices.DeleteFunc(slices.Clone(t.Routes), func(r routing.Route) bool {
		return !o.leadsTo(d, r.Deployment, r.Contract, r.Port) || cmp.Or(host, r.Host) != r.Host
	}), nil
}

// route returns the route that the command line describes. It keeps the links of an existing route.
func (o *exposeOptions) route(ctx context.Context, t *routing.RouteTable, host string) (out routing.Route, err error) {
	d, same, err := o.selected(ctx, t, host)
	if err != nil {
		return out, err
	}
	r := v1alpha1.Route{Host: host, Port: o.port, Access: v1alpha1.RoutePrivate}
	r.Contract, err = o.contractOf(d)
	if r.Host == "" && len(same) == 1 {
		r.Host = same[0].Host
	} else if r.Host == "" && err == nil {
		r.Host, err = routing.DefaultHost(d)
	}
	if err != nil {
		return out, err
	}
	for _, old := range t.Routes {
		switch moved := old.Contract != r.Contract || old.Port != r.Port; {
		case old.Host != r.Host:
		case old.Deployment != d && t.Holds(d, r.Host):
		case old.Deployment != d:
			return out, fmt.Errorf("%s already uses the host %s: choose another --host, or run `kubectl infra expose %s --host %[2]s --remove`", old.Deployment.Describe(), r.Host, old.Guest)
		case moved && host == "":
			return out, fmt.Errorf("%s already leads to port %d of %s: choose another --host, or specify --host %[1]s to change the route", r.Host, old.Port, old.Guest)
		case moved && old.Access == v1alpha1.RoutePublic && !o.accessGiven:
			return out, fmt.Errorf("%s is public: specify --public to publish port %d instead, or --public=false to make the route private", r.Host, r.Port)
		default:
			r.Access, r.Links, r.AsLocalhost = old.Access, old.Links, old.AsLocalhost
		}
	}
	if o.accessGiven {
		r.Access = map[bool]v1alpha1.RouteAccess{true: v1alpha1.RoutePublic, false: v1alpha1.RoutePrivate}[o.public]
	}
	if o.asLocalhostGiven {
		r.AsLocalhost = o.asLocalhost
	}
	return t.Describe(d, r), nil
}

// exposure is a stored route with the address and the note that the command prints for it.
type exposure struct {
	routing.Route
	address, note string
}

// store adds a route to its deployment, with a new link if it requires one.
func (o *exposeOptions) store(ctx context.Context, t *routing.RouteTable, host string) (e exposure, err error) {
	if e.Route, err = o.route(ctx, t, host); err != nil {
		return e, err
	}
	switch e.address = e.URL; {
	case e.Access == v1alpha1.RoutePublic:
		e.note = "Anyone can open it. To make it private, repeat this command with --public=false."
	case len(e.ValidLinks(o.Clock.Now())) > 0:
		e.note = "It is private, and its links remain valid. For another link, run: kubectl infra share " + e.Host
	default:
		var link v1alpha1.RouteLink
		link, e.address, err = e.AddLink("", o.Clock.Now(), defaultLinkLifetime)
		e.note = "It is private. " + linkNote(e.Host, link)
	}
	if e.LacksProxy() {
		e.note += "\nThe development server serves only names below localhost by itself, so this name requires a DNS record and an HTTPS proxy."
	}
	e.note = fmt.Sprintf("%s leads to port %d of %s. %s", e.URL, e.Port, e.Guest, e.note)
	e.Store()
	return e, err
}

// expose saves the routes of all names or of none, and then checks them.
func (o *exposeOptions) expose(ctx context.Context, f *factory, c *client.Client) error {
	contracts, err := f.contracts(c)
	if err != nil {
		return err
	}
	hosts := o.hostsOrDefault()
	exposed := make([]exposure, len(hosts))
	routing.AwaitFirstStatus(ctx, c, o.ref)
	err = routing.EditRoutes(ctx, c, func(t *routing.RouteTable) (_ *client.Deployment, err error) {
		for i := 0; i < len(hosts) && err == nil; i++ {
			exposed[i], err = o.store(ctx, t, hosts[i])
		}
		return exposed[0].Deployment, err
	})
	if err != nil {
		return err
	}
	var warnings []string
	var portErr error
	if o.timeout > 0 { // All names lead to the same port.
		warnings, portErr = routing.InspectPort(ctx, contracts, exposed[0].Route)
	}
	for _, warning := range warnings {
		fmt.Fprintln(o.Err, "Warning: "+warning)
	}
	errs, nameErrs := []error{portErr}, make([]error, len(exposed))
	if portErr == nil {
		nameErrs = o.awaitNames(ctx, c, exposed)
	}
	for i, e := range exposed {
		if portErr != nil || nameErrs[i] != nil {
			e.note = "The route stays, and works as soon as you have removed the cause below. Its address is:"
		}
		errs = append(errs, o.printURL(e.Route, e.note, e.address), nameErrs[i])
	}
	return errors.Join(errs...)
}

func (o *exposeOptions) removeRoute(ctx context.Context, c *client.Client, host string) error {
	var r routing.Route
	var others []routing.Route
	err := routing.EditRoutes(ctx, c, func(t *routing.RouteTable) (*client.Deployment, error) {
		_, routes, err := o.selected(ctx, t, host)
		switch {
		case err != nil:
			return nil, err
		case len(routes) == 0 && host != "":
			return nil, fmt.Errorf("no route matches %q: to list the routes, run kubectl infra expose", host)
		case len(routes) == 0:
			return nil, errors.New("no route matches: to list the routes, run kubectl infra expose; to remove a TCP port, add --tcp")
		case len(routes) > 1:
			return nil, fmt.Errorf("%d routes match: specify both the guest and --host, as `kubectl infra expose` lists them", len(routes))
		}
		r = routes[0]
		others = slices.DeleteFunc(t.Routes, func(other routing.Route) bool { return other.Host != r.Host || other.Deployment == r.Deployment })
		spec := r.Deployment.Spec
		spec.Routes = slices.DeleteFunc(spec.Routes, func(other v1alpha1.Route) bool { return other.Host == r.Host })
		return r.Deployment, nil
	})
	if err == nil && len(others) > 0 {
		fmt.Fprintf(o.Err, "Warning: %s now leads to %s, with the links of that route; to list them, run: kubectl infra share %[1]s --list\n", r.Host, others[0].Guest)
	}
	if err == nil {
		_, err = fmt.Fprintf(o.Out, "%s route/%s removed\n", r.Deployment.Target, r.Host)
	}
	return err
}
