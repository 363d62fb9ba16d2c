package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"

	"socialweb.computer/infra-apiserver/internal/client/remote"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	clientscheme "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/scheme"
)

const (
	// watchBatchDelay is how long a watch collects events before it reports the guests. One change
	// of a guest updates several objects.
	watchBatchDelay = 100 * time.Millisecond
	// relistDelay is the pause between the end of a watch and the next list.
	relistDelay = time.Second
)

// GuestList is a snapshot of the deployments of both kinds and of their ComputeContracts.
type GuestList struct {
	deployments map[Target]*Deployment
	contracts   map[string]*v1alpha1.ComputeContract
	sources     []listSource
	refs        []Reference
	// named is true if the deployments were read by their names, so that they must be polled.
	named bool
}

// listSource is a kind that was listed, and the version from which a watch continues.
type listSource struct {
	client          *Client
	kind            *Kind
	resourceVersion string
}

// ListGuests lists each kind once, regardless of the number of guests. The argument "contracts" is
// the client for the cluster that serves ComputeContracts. An outage is an error. If the user may not list a kind of
// deployments, it reads only those that the references name.
func (c *Client) ListGuests(ctx context.Context, contracts *Client, refs ...Reference) (*GuestList, error) {
	l := &GuestList{deployments: map[Target]*Deployment{}, contracts: map[string]*v1alpha1.ComputeContract{}, refs: refs}
	for _, s := range []listSource{{client: c, kind: Infras}, {client: c, kind: EphemeralInfras}, {client: contracts, kind: ComputeContracts}} {
		var err error
		s.resourceVersion, err = s.client.each(ctx, s.kind, metav1.ListOptions{}, func(obj runtime.Object) {
			l.apply(watch.Event{Type: watch.Added, Object: obj})
		})
		switch {
		case s.kind == ComputeContracts && (apierrors.IsNotFound(err) || apierrors.IsForbidden(err)):
			// The summaries then show the size and the image that the spec requests.
		case apierrors.IsForbidden(err) && len(refs) > 0:
			l.named = true
		case err != nil:
			return nil, err
		default:
			l.sources = append(l.sources, s)
		}
	}
	for i := 0; l.named && i < len(refs); i++ {
		d, err := c.FindDeclared(ctx, refs[i])
		if err != nil {
			return nil, err
		}
		l.deployments[d.Target] = d
	}
	if c.cached && len(l.deployments) == 0 {
		return nil, &absentError{message: "the cache has no deployments"}
	}
	return l, nil
}

func (l *GuestList) apply(e watch.Event) {
	cc, _ := e.Object.(*v1alpha1.ComputeContract)
	switch d := view.AsDeployment(e.Object); {
	case d != nil && e.Type == watch.Deleted:
		delete(l.deployments, d.Target)
	case d != nil:
		l.deployments[d.Target] = d
	case cc != nil && e.Type == watch.Deleted:
		delete(l.contracts, cc.Name)
	case cc != nil:
		l.contracts[cc.Name] = cc
	}
}

// Guests returns the guests of the deployments that match the selector, ordered by deployment. If
// there are references, it returns only the guests that they name.
func (l *GuestList) Guests(selector labels.Selector, refs ...Reference) []GuestSummary {
	guests := []GuestSummary{}
	for _, d := range l.deployments {
		if !selector.Matches(labels.Set(d.Meta.Labels)) {
			continue
		}
		shadowed := d.Kind == EphemeralInfras && l.deployments[Target{Kind: Infras, Name: d.Name}] != nil
		for _, g := range Summarize(d, shadowed, l.contracts) {
			if len(refs) == 0 || slices.ContainsFunc(refs, func(r Reference) bool {
				return r.Name == d.Name && (r.Kind == d.Kind || r.EitherKind && !shadowed) && cmp.Or(r.Contract, g.Contract) == g.Contract
			}) {
				guests = append(guests, g)
			}
		}
	}
	slices.SortStableFunc(guests, func(a, b GuestSummary) int {
		return cmp.Or(cmp.Compare(a.Deployment, b.Deployment), cmp.Compare(b.Kind, a.Kind))
	})
	return guests
}

// WatchGuests passes the list to the given function, and calls that function again after each
// change. If a watch ends, WatchGuests lists again. It returns when ctx is canceled, or when a list
// or the function fails.
func (c *Client) WatchGuests(ctx context.Context, contracts *Client, l *GuestList, report func(*GuestList) error) error {
	for {
		err := report(l)
		if err == nil && !l.named {
			err = l.follow(ctx, report)
		}
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(relistDelay):
		}
		if l, err = c.ListGuests(ctx, contracts, l.refs...); err != nil {
			return err
		}
	}
}

// follow applies events to the list until one of its watches ends.
func (l *GuestList) follow(ctx context.Context, report func(*GuestList) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()
	events := make(chan watch.Event)
	for _, s := range l.sources {
		o := &metav1.ListOptions{Watch: true, ResourceVersion: s.resourceVersion}
		w, err := s.client.API.RESTClient().Get().Resource(s.kind.Resource).VersionedParams(o, clientscheme.ParameterCodec).Watch(ctx)
		if _, lost := errors.AsType[*remote.Error](err); lost || errors.Is(err, context.Canceled) { // The end of an earlier watch cancels this one.
			return nil // The next list reports a failure that lasts.
		} else if err != nil {
			return err
		}
		readers.Go(func() {
			defer cancel()
			defer w.Stop()
			for e := range w.ResultChan() {
				if e.Type == watch.Error {
					return
				}
				select {
				case events <- e:
				case <-ctx.Done():
					return
				}
			}
		})
	}
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case e := <-events:
			if l.apply(e); due == nil {
				due = time.After(watchBatchDelay)
			}
		case <-due:
			due = nil
			if err := report(l); err != nil {
				return err
			}
		}
	}
}
