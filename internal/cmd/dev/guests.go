package dev

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
	hostingclient "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	// bidderName of the AtprotoRepo whose account hosts guests.
	bidderName = "bidder"
	// offerName of its ComputeOffer, and of the one image there is.
	offerName, localImage = "local", "this-machine"
	// annotationSeeded records the image source that the dev server last wrote to the offer. It is
	// empty or absent for local guests.
	annotationSeeded = "socialweb.computer/dev-image"
)

// startGuests runs the three controllers between a requested contract and its guest, until
// end is called.
func startGuests(ctx context.Context, steps *Steps, server *rest.Config, p *pds, o *Options) (end func() error, err error) {
	end = func() error { return nil }
	err = steps.Do(ctx, "guests", func(ctx context.Context) (string, error) {
		agent, err := local.FindAgent(o.GuestAgent)
		if err != nil {
			return "", fmt.Errorf("--guests %s: %w", o.Guests, err)
		}
		g := &guests{providers: map[string]*local.Provider{}}
		end = g.close
		how, image, err := g.addProviders(ctx, o, agent, p.DID)
		if err != nil {
			return "", err
		}
		if err := seedOffer(ctx, server, p, o.Guests, image); err != nil {
			return "", err
		}
		if err := g.addControllers(server, p, filepath.Join(o.DataDir, "secrets")); err != nil {
			return "", err
		}
		end = g.start(ctx)
		if err := g.ready(ctx); err != nil {
			return "", err
		}
		return "run as " + how + ", hosted by " + p.bidder.did, published(ctx, server)
	})
	if err != nil {
		return nil, errors.Join(err, end())
	}
	return end, nil
}

// published returns once others can see the offer. A PDS that doesn't answer must not keep
// the server from starting.
func published(ctx context.Context, server *rest.Config) error {
	hosts, err := hostingclient.NewForConfig(server)
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	err = wait.PollUntilContextCancel(waiting, readyPoll, true, func(ctx context.Context) (bool, error) {
		o, err := hosts.HostingV1alpha1().ComputeOffers().Get(ctx, offerName, metav1.GetOptions{})
		if err != nil {
			return apierrors.IsNotFound(err), framework.IgnoreGone(err) // a user has deleted it
		}
		return meta.IsStatusConditionTrue(o.Status.Conditions, hostingv1alpha1.ConditionReady), nil
	})
	if ctx.Err() == nil && wait.Interrupted(err) {
		return nil
	}
	return err
}

// seedOffer makes the AtprotoRepo and the ComputeOffer of the account that hosts guests.
// What a user changed in them stays, unless --guests or --qemu-guests-image has changed.
func seedOffer(ctx context.Context, server *rest.Config, p *pds, providerName string, image hostingv1alpha1.OfferedImage) error {
	client, err := versioned.NewForConfig(server)
	if err != nil {
		return err
	}
	if err := seedRepo(ctx, client.SocialwebV1alpha1().AtprotoRepos(), &v1alpha1.AtprotoRepo{
		ObjectMeta: metav1.ObjectMeta{Name: bidderName},
		Spec: v1alpha1.AtprotoRepoSpec{
			DID: p.bidder.did, PDS: p.bidder.url, Execution: v1alpha1.ExecutionObserveOnly,
			CredentialsRef: &v1alpha1.CredentialsReference{Name: bidderName},
		},
	}); err != nil {
		return err
	}
	hosts, err := hostingclient.NewForConfig(server)
	if err != nil {
		return err
	}
	offers := hosts.HostingV1alpha1().ComputeOffers()
	seeded := func(o *hostingv1alpha1.ComputeOffer) *hostingv1alpha1.ComputeOffer {
		o.Spec.Provider, o.Spec.Images = providerName, []hostingv1alpha1.OfferedImage{image}
		metav1.SetMetaDataAnnotation(&o.ObjectMeta, annotationSeeded, image.Source)
		return o
	}
	_, err = offers.Create(ctx, seeded(&hostingv1alpha1.ComputeOffer{
		ObjectMeta: metav1.ObjectMeta{Name: offerName},
		Spec: hostingv1alpha1.ComputeOfferSpec{
			RepoRef: hostingv1alpha1.RepoReference{Name: bidderName}, Requesters: []string{p.DID},
			// As many as a laptop bears.
			GuestsPerRequester: new(int32(200)),
		},
	}), metav1.CreateOptions{FieldManager: "dev"})
	if !apierrors.IsAlreadyExists(err) {
		return err
	}
	offer, err := offers.Get(ctx, offerName, metav1.GetOptions{})
	if err == nil && offer.Annotations[annotationSeeded] != image.Source {
		_, err = offers.Update(ctx, seeded(offer), metav1.UpdateOptions{FieldManager: "dev"})
	}
	return err
}

// guests are the controllers between a contract and its guest.
type guests struct {
	run       []func(context.Context) error
	readies   []<-chan struct{}
	network   *market.Network
	providers map[string]*local.Provider
	warnings  map[string]bidder.Warning
	ended     chan error
}

// addProviders creates the providers. It returns how new guests run, and their image. The local provider
// always runs, so that --guests=qemu keeps the guests of earlier starts.
func (g *guests) addProviders(ctx context.Context, o *Options, agent, tenant string) (how string, image hostingv1alpha1.OfferedImage, err error) {
	here, err := local.New(local.Config{Dir: filepath.Join(o.DataDir, "guests"), Agent: agent, Tenants: []string{tenant}, StopGuestsOnExit: true})
	if err != nil {
		return "", image, err
	}
	g.providers[local.Name] = here
	if o.Guests == GuestsLocal {
		return "local processes", hostingv1alpha1.OfferedImage{Name: localImage, Description: "The programs of the machine that runs the dev server"}, nil
	}
	machines, err := newMachines(o, agent)
	if err != nil {
		return "", image, fmt.Errorf("--guests qemu: %w", err)
	}
	g.providers[qemu.Name] = machines
	w, err := machines.Warning(ctx)
	if err != nil {
		return "", image, fmt.Errorf("--guests qemu: %w", err)
	}
	how = "virtual machines"
	if w != nil {
		g.warnings = map[string]bidder.Warning{qemu.Name: bidder.Warning(*w)}
		if w.Reason == qemu.ReasonEmulated {
			how = "emulated virtual machines (without KVM they are slow and not isolated)"
		}
	}
	image, err = o.machineImage()
	return how, image, err
}

// close stops the guests.
func (g *guests) close() error {
	var errs []error
	for _, p := range g.providers {
		errs = append(errs, p.Close())
	}
	return errors.Join(errs...)
}

// addControllers creates the controllers, but does not start them.
func (g *guests) addControllers(server *rest.Config, p *pds, secrets string) error {
	ids, keys, client := p.ids, p.keys, pdsnet.NewHTTPClient(true)
	if ids == nil {
		ids = &atproto.DIDResolver{PLCURL: p.plc, HTTP: client}
	}
	if keys == nil {
		keys = atproto.NewKeys(ids, nil)
	}
	g.network = market.NewNetwork(market.NetworkConfig{
		Identities: ids, Keys: keys, HTTP: client, Dialer: pdsnet.NewDialer(true),
	})
	asks, err := requester.New(requester.Config{
		Server: server, Workspaces: true, Network: g.network, Secrets: requester.DirectorySecrets(secrets),
		Rules: requester.Rules{Bidders: []string{p.bidder.did}, MaxPrice: market.Free, AllowPrivate: true},
	})
	if err != nil {
		return err
	}
	bids, err := bidder.New(bidder.Config{Server: server, Workspaces: true, Network: g.network, Warnings: g.warnings})
	if err != nil {
		return err
	}
	providers := map[string]provider.Provider{}
	for name, p := range g.providers {
		providers[name] = p
	}
	hosts, err := hosting.New(hosting.Config{Server: server, Workspaces: true, Host: "dev", Providers: providers})
	if err != nil {
		return err
	}
	g.run = []func(context.Context) error{asks.Run, bids.Run, hosts.Run}
	g.readies = []<-chan struct{}{asks.Ready(), bids.Ready(), hosts.Ready()}
	g.ended = make(chan error, len(g.run))
	return nil
}

// start the controllers; end returns when they and the guests have ended.
func (g *guests) start(ctx context.Context) (end func() error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	for _, run := range g.run {
		go func() { g.ended <- run(ctx) }()
	}
	return func() error {
		cancel()
		var errs []error
		for range g.run {
			errs = append(errs, <-g.ended)
		}
		g.network.Wait()
		return errors.Join(append(errs, g.close())...)
	}
}

// ready returns when all are at work.
func (g *guests) ready(ctx context.Context) error {
	for _, r := range g.readies {
		select {
		case <-r:
		case <-ctx.Done():
			return ctx.Err()
		case err := <-g.ended:
			g.ended <- err
			return fmt.Errorf("a controller stopped unexpectedly: %w", err)
		}
	}
	return nil
}
