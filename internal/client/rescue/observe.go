package rescue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	"socialweb.computer/infra-apiserver/internal/client/remote"
	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// probeTimeout limits how long a recovery waits for a guest to answer.
	probeTimeout = 5 * time.Second
	// Before a guest is replaced, it gets attempts of slowProbeTimeout until it has been silent for silencePeriod.
	slowProbeTimeout = 30 * time.Second
	silencePeriod    = time.Minute
	// probeInterval is the pause between those attempts.
	probeInterval = 2 * time.Second
	// maxProbes limits how many guests are probed at once.
	maxProbes = 32
	// reconcileTimeout limits how long a recovery waits for the controller to see the Infras.
	reconcileTimeout = 30 * time.Second
)

// Observe implements Installation.
func (l *Live) Observe(ctx context.Context, f *recoverplan.Facts) (*Offer, error) {
	for _, read := range []func(context.Context, *recoverplan.Facts) error{l.readAccount, l.readObjects, l.probe} {
		if err := read(ctx, f); err != nil {
			return nil, err
		}
	}
	l.infras = f.Infras
	return l.offer, nil
}

// Contracts implements Installation.
func (l *Live) Contracts(ctx context.Context) ([]v1alpha1.ComputeContract, error) {
	contracts, err := l.API.ComputeContracts().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return contracts.Items, nil
}

func (l *Live) readAccount(ctx context.Context, f *recoverplan.Facts) error {
	c := l.Client
	repo, err := c.DefaultRepo(ctx)
	if err != nil {
		return err
	}
	if repo.Status.DID == "" || repo.Status.PDS == "" {
		return fmt.Errorf("atprotorepo/%s is not connected yet: check its conditions", repo.Name)
	}
	l.repo, f.DID = repo.Name, repo.Status.DID
	if f.History, err = c.Recovery().History(ctx, repo.Name); err != nil {
		return err
	}
	host, err := hostadmin.ReadHost(ctx, c)
	if err != nil && !client.IsNotServed(err) {
		return err
	}
	if err == nil {
		for i := range host.Offers {
			if o := host.Offers[i].Object(); o.Spec.RepoRef.Name == repo.Name {
				l.offer = &Offer{o, host.Offers[i].Used}
				f.Offer = string(o.UID)
			}
		}
	}
	held, err := hostadmin.HeldReceipts(ctx, repo.Status.DID, repo.Status.PDS)
	for _, receipt := range held {
		f.Hosted = append(f.Hosted, recovery.SummarizeReceipt(receipt))
	}
	return err
}

// readObjects waits for the controller, because a request that has no ComputeContract yet looks like a finished one.
func (l *Live) readObjects(ctx context.Context, f *recoverplan.Facts) error {
	limited, cancel := context.WithTimeout(ctx, reconcileTimeout)
	defer cancel()
	err := wait.PollUntilContextCancel(limited, 100*time.Millisecond, true, func(context.Context) (bool, error) {
		infras, err := l.API.Infras().List(ctx, metav1.ListOptions{})
		if err != nil {
			return false, err
		}
		f.Infras = infras.Items
		return !slices.ContainsFunc(infras.Items, func(i v1alpha1.Infra) bool { return i.Status.ObservedGeneration < i.Generation }), nil
	})
	if err != nil {
		return fmt.Errorf("the Infras are unreadable or not reconciled: check that the controller runs (%w)", err)
	}
	f.Contracts, err = l.Contracts(ctx)
	return err
}

// probe finds the guests that present their host keys. It offers them only a new key, which they refuse.
func (l *Live) probe(ctx context.Context, f *recoverplan.Facts) error {
	private, _, err := authorizedkey.Generate()
	if err != nil {
		return err
	}
	signer, err := ssh.ParsePrivateKey(private)
	if err != nil {
		return err
	}
	receipts := f.ToProbe()
	answers := make([]bool, len(receipts))
	var probes errgroup.Group
	probes.SetLimit(maxProbes)
	for i, receipt := range receipts {
		probes.Go(func() (err error) {
			timeout, until := probeTimeout, time.Now()
			if l.ReplacesUnreachable && f.Replaceable(receipt) {
				timeout, until = slowProbeTimeout, until.Add(silencePeriod)
			}
			return wait.PollUntilContextCancel(ctx, probeInterval, true, func(ctx context.Context) (bool, error) {
				answers[i], err = l.answers(ctx, receipt, signer, timeout)
				return answers[i] || !time.Now().Before(until), err
			})
		})
	}
	err = probes.Wait()
	f.Answering = map[string]bool{}
	for i, receipt := range receipts {
		f.Answering[receipt.Key] = answers[i]
	}
	return err
}

// answers makes one attempt to reach a guest.
func (l *Live) answers(ctx context.Context, receipt recovery.Receipt, signer ssh.Signer, timeout time.Duration) (bool, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := guestclient.Dial(limited, guestclient.Config{Endpoint: receipt.Endpoint, HostKeys: receipt.HostKeys, Signer: signer, DialContext: l.DialGuest})
	if failure, ok := errors.AsType[*remote.Error](err); ok && failure.Step != remote.StepGuest {
		return false, failure // It says nothing about the guest.
	}
	if err == nil {
		_ = conn.Close() // It has served its purpose.
	}
	return err == nil || errors.Is(err, guestclient.ErrLogin), ctx.Err()
}
