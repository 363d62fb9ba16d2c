package routing

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	utilrand "k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// NoGateway explains why no route of an installation works.
const NoGateway = "the installation runs no gateway: run `sudo infra-apiserver standalone setup --https --start`, or set --gateway-listen on the controller"

// noWorkspaceRoutes explains why no route of a kcp workspace works.
const noWorkspaceRoutes = "kcp workspaces get no routes, because the gateway serves only the default workspace: " +
	"forward the port with `kubectl infra ssh -L`, or publish it in the contract's ports"

// routeBackoff allows about three seconds for conflicts and for a deployment's first status.
var routeBackoff = wait.Backoff{Duration: 20 * time.Millisecond, Factor: 2, Jitter: 0.1, Steps: 8}

// RouteTable is a snapshot of the deployments and their routes.
type RouteTable struct {
	client      *client.Client
	deployments []*client.Deployment
	// Routes is ordered by host. Among the routes of one host, the one that had it first comes first.
	Routes []Route
	// TCPRoutes is ordered by the gateway's port.
	TCPRoutes []TCPRoute
}

// Route is a route of a deployment, together with its URL and its problems.
type Route struct {
	v1alpha1.Route `json:",inline"`
	Deployment     *client.Deployment `json:"-"`
	// Guest is the argument that names the guest in the plugin's commands.
	Guest    string   `json:"guest"`
	URL      string   `json:"url"`
	Problems []string `json:"problems,omitempty"`
}

// Routes lists the routes of all deployments. During a PDS outage, it reads the server's cache. The
// cache has the current routes, because no record contains them.
func Routes(ctx context.Context, c *client.Client) (*RouteTable, error) {
	t, version := &RouteTable{client: c, Routes: []Route{}}, ""
	for _, k := range []*client.Kind{client.Infras, client.EphemeralInfras} {
		var found []*client.Deployment
		list := func() error {
			found = nil
			return c.FailFast().Each(ctx, k, metav1.ListOptions{ResourceVersion: version}, func(o runtime.Object) { found = append(found, view.AsDeployment(o)) })
		}
		err := list()
		if client.IsOutage(err) && version == "" {
			version = "0"
			err = list()
		}
		if err != nil && (k == client.Infras || !apierrors.IsForbidden(err)) { // A user may have access only to Infras.
			return nil, err
		}
		t.deployments = append(t.deployments, found...)
	}
	for _, d := range t.deployments {
		for _, r := range d.Spec.Routes {
			t.Routes = append(t.Routes, t.Describe(d, r))
		}
		for _, r := range d.Spec.TCPRoutes {
			t.TCPRoutes = append(t.TCPRoutes, t.describeTCP(d, r))
		}
	}
	slices.SortStableFunc(t.TCPRoutes, func(a, b TCPRoute) int { return cmp.Compare(a.Listen, b.Listen) })
	slices.SortStableFunc(t.Routes, func(a, b Route) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), a.Deployment.Status.RoutedSince[a.Host].Compare(b.Deployment.Status.RoutedSince[b.Host].Time))
	})
	return t, nil
}

// Holds reports whether a deployment has a route for a host, and had it before all other deployments.
func (t *RouteTable) Holds(d *client.Deployment, host string) bool {
	return d.HasHost(host) && d.HostRival(host, t.deployments) == nil
}

// Find returns the deployment that a reference names.
func (t *RouteTable) Find(ctx context.Context, r client.Reference) (*client.Deployment, error) {
	// The Infras come first, so an Infra shadows an EphemeralInfra of the same name.
	if d := find.First(t.deployments, func(d *client.Deployment) bool { return d.Name == r.Name && (d.Kind == r.Kind || r.EitherKind) }); d != nil {
		return d, nil
	}
	d, err := t.client.FindDeclared(ctx, r)
	if client.IsAbsent(err) && r.Contract == "" {
		err = fmt.Errorf("%w: %s", err, client.ListAdvice)
	}
	return d, err
}

// Describe returns the URL and the problems of a deployment's route.
func (t *RouteTable) Describe(d *client.Deployment, r v1alpha1.Route) Route {
	out := Route{Route: r, Deployment: d, Guest: d.GuestName(r.Contract, t.isShadowed(d)), URL: Origin(d, r.Host) + "/"}
	add := func(format string, args ...any) { out.Problems = append(out.Problems, fmt.Sprintf(format, args...)) }
	if err := CheckGateway(d); err != nil {
		add("%v", err)
	}
	if rival := d.HostRival(r.Host, t.deployments); rival != nil {
		add("%s already uses this host, so this route receives no requests: choose another host, or remove one of the routes", rival.Describe())
	}
	out.Problems = append(out.Problems, t.guestProblems(d, r.Contract)...)
	contract := d.Declared(r.Contract)
	if contract != nil && r.Access != v1alpha1.RoutePublic && slices.ContainsFunc(contract.Ports, func(p v1alpha1.ContractPort) bool { return p.Port == r.Port }) {
		add("port %d is reachable without a link: remove it from the contract's ports", r.Port)
	}
	for _, open := range d.Spec.TCPRoutes {
		if r.Access != v1alpha1.RoutePublic && open.Contract == r.Contract && open.Port == r.Port {
			add("port %d is reachable without a link, at the gateway's port %d: remove one of the routes", r.Port, open.Listen)
		}
	}
	return out
}

// isShadowed reports whether an Infra has the name of a deployment of another kind.
func (t *RouteTable) isShadowed(d *client.Deployment) bool {
	return d.Kind != client.Infras && slices.ContainsFunc(t.deployments, func(o *client.Deployment) bool { return o.Target == client.Target{Kind: client.Infras, Name: d.Name} })
}

// guestProblems says why the routes to a contract reach no guest.
func (t *RouteTable) guestProblems(d *client.Deployment, contract string) []string {
	if d.Declared(contract) == nil {
		return []string{fmt.Sprintf("there is no contract %s: declare it, or remove the route", contract)}
	}
	serving := []client.GuestState{client.StateRunning, client.StateUnhealthy, client.StateChanged, client.StateMoving, client.StateMoveBlocked, client.StateUserDataFailed, client.StateOnHold}
	g := find.First(client.Summarize(d, t.isShadowed(d), nil), func(g client.GuestSummary) bool { return g.Contract == contract })
	if slices.Contains(serving, g.State) || g.Status.Reason == v1alpha1.ReasonChecksPending {
		return nil
	}
	return []string{fmt.Sprintf("the guest is in the state %s: see kubectl infra list %s", g.State, d.GuestName(contract, t.isShadowed(d)))}
}

// CheckGateway returns an error if no gateway serves the deployment's routes.
func CheckGateway(d *client.Deployment) error {
	switch {
	case inKCPWorkspace(d):
		return errors.New(noWorkspaceRoutes)
	case d.Status.GatewayURL == "" && d.Status.ObservedGeneration == 0:
		return errors.New("no controller has reconciled the deployment yet, so its gateway is unknown: check that the controllers run, and try again")
	case d.Status.GatewayURL == "":
		return errors.New(NoGateway)
	}
	return nil
}

func inKCPWorkspace(d *client.Deployment) bool {
	return cmp.Or(d.Meta.Annotations[workspaces.Annotation], workspaces.Default) != workspaces.Default
}

// Advice returns the next step for a user who has no routes.
func (t *RouteTable) Advice() string {
	if slices.ContainsFunc(t.deployments, inKCPWorkspace) {
		return noWorkspaceRoutes
	}
	return "To add one, run: kubectl infra expose NAME PORT"
}

// localGateway reports whether the gateway serves names below localhost. The port includes its colon.
func localGateway(d *client.Deployment) (port string, ok bool) {
	return strings.CutPrefix(d.Status.GatewayURL, "http://*.localhost")
}

// Origin returns the URL at which the gateway serves a host of a deployment, without a path.
func Origin(d *client.Deployment, host string) string {
	if port, local := localGateway(d); local && strings.HasSuffix("."+host, ".localhost") {
		return "http://" + host + port
	}
	return "https://" + host
}

// DefaultHost returns the host of a route whose user has chosen none.
func DefaultHost(d *client.Deployment) (string, error) {
	if err := CheckGateway(d); err != nil {
		return "", err
	}
	if _, local := localGateway(d); !local {
		return "", errors.New("--host is required: specify a name whose DNS record points to the gateway, such as app.example.net")
	}
	return d.Name + ".localhost", nil
}

// EditRoutes passes the current routes to the function edit. That function changes the routes in the
// spec of one deployment, and returns the deployment or nil. EditRoutes saves the change, and starts again
// after a conflict.
func EditRoutes(ctx context.Context, c *client.Client, edit func(*RouteTable) (*client.Deployment, error)) error {
	return editRouteList(ctx, c, edit, func(spec *v1alpha1.InfraSpec) map[string]any { return map[string]any{"routes": spec.Routes} })
}

// editRouteList is like EditRoutes, and saves the part of the spec that the last argument selects.
func editRouteList(ctx context.Context, c *client.Client, edit func(*RouteTable) (*client.Deployment, error), part func(*v1alpha1.InfraSpec) map[string]any) error {
	return retry.RetryOnConflict(routeBackoff, func() error {
		t, err := Routes(ctx, c)
		if err != nil {
			return err
		}
		d, err := edit(t)
		if err != nil || d == nil {
			return err
		}
		patch, err := json.Marshal(map[string]any{
			"metadata": map[string]string{"resourceVersion": d.Meta.ResourceVersion}, "spec": part(d.Spec),
		})
		if err != nil {
			return err
		}
		// Strict validation makes a server reject a field that it does not know, instead of dropping it.
		return c.API.RESTClient().Patch(types.MergePatchType).Resource(d.Kind.Resource).Name(d.Name).
			Param("fieldManager", "kubectl-infra").Param("fieldValidation", metav1.FieldValidationStrict).Body(patch).Do(ctx).Error()
	})
}

// RevokeLink removes a link from every route of a host, and reports whether it has found one. The route of a copied
// manifest has the same links, which would work again when that route gains the host.
func RevokeLink(ctx context.Context, c *client.Client, host, name string) (found bool, err error) {
	for ; ; found = true {
		remains := false
		err := EditRoutes(ctx, c, func(t *RouteTable) (*client.Deployment, error) {
			for _, r := range t.Routes {
				i := slices.IndexFunc(r.Links, func(l v1alpha1.RouteLink) bool { return l.Name == name })
				if r.Host == host && i >= 0 {
					r.Links, remains = slices.Delete(r.Links, i, i+1), true
					return r.Store(), nil
				}
			}
			return nil, nil
		})
		if err != nil || !remains {
			return found, err
		}
	}
}

// AwaitFirstStatus briefly waits for the first status of a new deployment, which names the gateway.
// It ignores errors, because the caller reads the deployment again.
func AwaitFirstStatus(ctx context.Context, c *client.Client, r client.Reference) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	_ = wait.ExponentialBackoffWithContext(ctx, routeBackoff, func(ctx context.Context) (bool, error) {
		d, err := c.FailFast().Find(ctx, r)
		return err != nil || d.Status.ObservedGeneration > 0, nil //nolint:nilerr // the caller's own read reports the error
	})
}

// Store puts the route into its deployment's spec, replacing any route with the same host.
func (r *Route) Store() *client.Deployment {
	spec := r.Deployment.Spec
	if i := slices.IndexFunc(spec.Routes, func(o v1alpha1.Route) bool { return o.Host == r.Host }); i >= 0 {
		spec.Routes[i] = r.Route
	} else {
		spec.Routes = append(spec.Routes, r.Route)
	}
	return r.Deployment
}

// ValidLinks returns the links that have not expired.
func (r *Route) ValidLinks(now time.Time) []v1alpha1.RouteLink {
	return slices.DeleteFunc(slices.Clone(r.Links), func(l v1alpha1.RouteLink) bool { return l.Expired(now) })
}

// AddLink removes the route's expired links, and adds a link with a random token. It returns the
// link and the URL that contains the token. An empty name selects a random name, and a link with a
// lifetime of zero does not expire.
func (r *Route) AddLink(name string, now time.Time, lifetime time.Duration) (link v1alpha1.RouteLink, url string, err error) {
	link.Name = cmp.Or(name, "link-"+utilrand.String(5))
	r.Links = r.ValidLinks(now)
	switch {
	case len(validation.IsDNS1123Label(link.Name)) > 0:
		return link, "", fmt.Errorf("invalid link name %.100q: use at most 63 lower case letters, digits and '-', "+
			"and start and end with a letter or a digit, as in alice-2", link.Name)
	case slices.ContainsFunc(r.Links, func(l v1alpha1.RouteLink) bool { return l.Name == link.Name }):
		return link, "", fmt.Errorf("%s already has a link %q: choose another --name, or revoke that link", r.Host, link.Name)
	case len(r.Links) >= v1alpha1.MaxRouteLinks:
		return link, "", fmt.Errorf("%s has %d links, which is the limit: list them with `kubectl infra share %[1]s --list`, and revoke one", r.Host, len(r.Links))
	case lifetime > 0:
		link.ExpiresAt = new(metav1.NewTime(now.Add(lifetime).Add(time.Second - 1).Truncate(time.Second)))
	}
	random := make([]byte, 32)
	_, _ = rand.Read(random) // Read never returns an error.
	token := base64.RawURLEncoding.EncodeToString(random)
	link.SHA256 = v1alpha1.HashRouteToken(token)
	r.Links = append(r.Links, link)
	return link, strings.TrimSuffix(r.URL, "/") + v1alpha1.RouteLoginPath + "?token=" + token, nil
}

// LacksProxy reports whether a route of the dev server has a name that only a separate proxy can serve.
func (r *Route) LacksProxy() bool {
	_, local := localGateway(r.Deployment)
	return local && strings.HasPrefix(r.URL, "https:")
}
