package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/routing"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// visitLifetime is the lifetime of the link with which the console opens a private route.
const visitLifetime = 24 * time.Hour

// routes returns the guest's routes. Routes are never published, so only this workspace has chosen their hosts.
func (g *guest) routes() (routes []routing.Route) {
	for _, r := range g.d.Spec.Routes {
		if r.Contract == g.Contract {
			routes = append(routes, new(routing.RouteTable).Describe(g.d, r))
		}
	}
	return routes
}

func (o *Options) routeLinks(g *guest) (links []Link) {
	for _, r := range g.routes() {
		link := Link{Text: text(r.Host), Note: text(fmt.Sprintf("Port %d, %s", r.Port, strings.ToLower(string(r.Access))))}
		if r.AsLocalhost {
			link.Note += ", as localhost"
		}
		if len(validation.IsDNS1123Subdomain(r.Host)) == 0 && routing.CheckGateway(g.d) == nil {
			link.URL = r.URL
		}
		if link.URL != "" && r.Access != v1alpha1.RoutePublic {
			link.Visit, link.Actions = new(o.action(g, "visit", r.Host)), []Action{o.action(g, "share", r.Host)}
		}
		link.Actions = append(link.Actions, o.action(g, "unexpose", r.Host))
		links = append(links, link)
	}
	return links
}

func (o *Options) shareLinks(g *guest) Table {
	t := Table{Title: "Share links", Columns: []string{"Name", "Route", "Expires"}}
	for _, r := range g.routes() {
		for _, l := range r.ValidLinks(o.Clock.Now()) {
			key, expires := r.Host+"/"+l.Name, "never"
			if l.ExpiresAt != nil {
				expires = timeText(l.ExpiresAt.Time)
			}
			t.add(key, []Action{o.action(g, "revoke", key)}, l.Name, r.Host, expires)
		}
	}
	return t
}

// routeAction completes an action on routes. It returns the zero value for an unknown verb.
func (o *Options) routeAction(g *guest, a Action) Action {
	host, link, _ := strings.Cut(a.Value, "/")
	switch a.Verb {
	case "expose":
		suggested, _ := routing.DefaultHost(g.d) // Only a development server has a default.
		a.Label, a.Title, a.Input = "Expose", text("Expose a service of "+g.Name), "Port"
		a.Warning, a.Command = "This gives a lasting name to an HTTP port of the guest.", o.command("expose %s PORT --host HOST", g.Name)
		a.Fields = []Field{
			{Name: "host", Label: "DNS name, such as app.example.net", Value: suggested},
			{Name: "public", Label: "Admit everyone, without a link", Checkbox: true},
			{Name: "localhost", Label: "Present the host as localhost, as JupyterLab and Vite require", Checkbox: true},
		}
	case "unexpose":
		a.Label, a.Title, a.Command = "Remove", text("Remove "+host), o.command("expose %s --host %s --remove", g.Name, host)
		a.Warning = "This removes the route and its share links. The service keeps running."
	case "visit":
		a.Label, a.Command = "Open", o.command("share %s", host)
	case "share":
		a.Label, a.Title, a.Command = "Share", text("Share "+host), o.command("share %s", host)
		a.Warning = "Anyone who has the link can open the page. The link is shown only once."
		a.Fields = []Field{{Name: "name", Label: "Name of the link (optional)"}, {Name: "lifetime", Label: "Lifetime, or 0 for no limit", Value: "1d"}}
	case "revoke":
		a.Label, a.Title, a.Command = "Revoke", text("Revoke "+link), o.command("share %s --revoke %s", host, link)
		a.Warning = "The link stops working, and its connections are closed."
	default:
		return Action{}
	}
	return a
}

func (s *Server) actOnRoute(ctx context.Context, g *guest, a Action, fields map[string]string) (result *Result, err error) {
	result = &Result{Command: a.Command}
	switch a.Verb {
	case "expose":
		result, err = s.expose(ctx, g, a.Value, fields)
	case "share":
		result, err = s.share(ctx, g, a.Value, fields)
	case "visit":
		result.Message = "This link opens the page."
		result.URL, err = s.visit(ctx, g, a.Value)
	case "unexpose":
		result.Message, err = "The route was removed.", s.unexpose(ctx, g, a.Value)
	case "revoke":
		result.Message, err = "The link was revoked.", s.revoke(ctx, a.Value)
	}
	return result, afterWrite(err)
}

// editRoutes saves the changes that a function makes to the current routes of a guest's deployment.
func (s *Server) editRoutes(ctx context.Context, g *guest, edit func(*routing.RouteTable, *client.Deployment) error) error {
	return routing.EditRoutes(ctx, s.opts.Client, func(t *routing.RouteTable) (*client.Deployment, error) {
		d, err := t.Find(ctx, client.Reference{Target: g.d.Target})
		if err != nil {
			return nil, err
		}
		if d.Meta.UID != g.d.Meta.UID {
			return nil, errReplaced
		}
		return d, edit(t, d)
	})
}

// editRoute is like editRoutes for one existing route. The function must store its change.
func (s *Server) editRoute(ctx context.Context, g *guest, host string, edit func(*routing.RouteTable, *routing.Route) error) error {
	return s.editRoutes(ctx, g, func(t *routing.RouteTable, d *client.Deployment) error {
		for _, r := range d.Spec.Routes {
			if r.Host == host && r.Contract == g.Contract {
				return edit(t, new(t.Describe(d, r)))
			}
		}
		return fmt.Errorf("%s has no route %.100q: check its overview", g.Name, host)
	})
}

// expose adds a route, or changes its options. It never points a name to another service, because the
// name's links would then open that service.
func (s *Server) expose(ctx context.Context, g *guest, value string, fields map[string]string) (*Result, error) {
	port, err := parsePort(value)
	if err := cmp.Or(routing.CheckGateway(g.d), err); err != nil {
		return nil, err
	}
	wanted := v1alpha1.Route{Contract: g.Contract, Port: int32(port), Access: v1alpha1.RoutePrivate}
	if wanted.Host, err = routing.ParseRouteHost(fields["host"]); err != nil {
		return nil, err
	}
	format := "expose %s %s --host %s"
	if fields["public"] == "true" {
		wanted.Access, format = v1alpha1.RoutePublic, format+" --public"
	}
	if fields["localhost"] == "true" {
		wanted.AsLocalhost, format = true, format+" --as-localhost"
	}
	var route routing.Route
	err = s.editRoutes(ctx, g, func(t *routing.RouteTable, d *client.Deployment) error {
		route = t.Describe(d, wanted)
		for _, old := range t.Routes {
			yields := old.Deployment != d && t.Holds(d, old.Host)
			if old.Host != route.Host || yields {
				continue
			}
			if old.Guest != route.Guest || old.Port != route.Port {
				return fmt.Errorf("%s already leads to port %d of %s: choose another name, or remove that route", old.Host, old.Port, old.Guest)
			}
			route.Links = old.Links
		}
		route.Store()
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, problem := range route.Problems {
		warn(ctx, problem)
	}
	if route.LacksProxy() {
		warn(ctx, "the development server serves only names below localhost, so this name requires a DNS record and an HTTPS proxy")
	}
	return &Result{
		Message: text(fmt.Sprintf("%s leads to port %d of %s.", route.Host, port, g.Name)),
		Command: s.opts.command(format, g.Name, strconv.Itoa(port), route.Host),
	}, nil
}

func (s *Server) unexpose(ctx context.Context, g *guest, host string) error {
	return s.editRoute(ctx, g, host, func(_ *routing.RouteTable, r *routing.Route) error {
		spec := r.Deployment.Spec
		spec.Routes = slices.DeleteFunc(spec.Routes, func(other v1alpha1.Route) bool { return other.Host == host })
		return nil
	})
}

func (s *Server) revoke(ctx context.Context, value string) error {
	host, name, _ := strings.Cut(value, "/")
	found, err := routing.RevokeLink(ctx, s.opts.Client, host, name)
	if err == nil && !found {
		return fmt.Errorf("%.253s has no link %.100q: check the list of share links", host, name)
	}
	return err
}

// addLink adds a link to a private route. The URL contains the link's token.
func (s *Server) addLink(ctx context.Context, g *guest, host, name string, lifetime time.Duration) (link v1alpha1.RouteLink, url string, err error) {
	err = s.editRoute(ctx, g, host, func(t *routing.RouteTable, r *routing.Route) (err error) {
		if !t.Holds(r.Deployment, host) {
			return fmt.Errorf("another deployment already uses %s, so a link would not work: remove one of the routes", host)
		}
		if r.Access == v1alpha1.RoutePublic {
			return fmt.Errorf("%s is public, so it needs no link: use %s", host, r.URL)
		}
		link, url, err = r.AddLink(name, s.opts.Clock.Now(), lifetime)
		r.Store()
		return err
	})
	return link, url, err
}

func (s *Server) share(ctx context.Context, g *guest, host string, fields map[string]string) (*Result, error) {
	lifetime, err := units.ParseDuration(fields["lifetime"])
	if err != nil {
		return nil, fmt.Errorf("invalid lifetime %.40q: %w", fields["lifetime"], err)
	}
	link, url, err := s.addLink(ctx, g, host, fields["name"], lifetime)
	return &Result{
		Message: "Copy the link now, because it cannot be shown again.", URL: url,
		Command: s.opts.command("share %s --name %s --for %s", host, link.Name, units.FormatDuration(lifetime)),
	}, err
}

// visit returns a URL that opens a private route. A route can have only a few links, so the console
// reuses its own during the first half of that link's lifetime.
func (s *Server) visit(ctx context.Context, g *guest, host string) (string, error) {
	for _, r := range g.routes() {
		for _, l := range r.ValidLinks(s.opts.Clock.Now().Add(visitLifetime / 2)) {
			if url, found := s.visits.Load(host + "/" + l.SHA256); found {
				return url.(string), nil
			}
		}
	}
	link, url, err := s.addLink(ctx, g, host, "console-"+rand.String(5), visitLifetime)
	if err != nil {
		return "", err
	}
	s.visits.Store(host+"/"+link.SHA256, url)
	// The browser must not arrive before the link does. The gateway runs in the controller, whose
	// status shows what it has seen. If the status is late, the link is still worth trying.
	_ = wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, 3*time.Second, false, func(ctx context.Context) (bool, error) {
		d, err := s.opts.Client.FailFast().Deployment(ctx, g.d.Target)
		return err == nil && d.Status.ObservedGeneration >= d.Meta.Generation, err
	})
	return url, nil
}
