package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/market"
	kubernetesguests "socialweb.computer/infra-apiserver/internal/provider/kubernetes"
)

// eachAccount calls the given function for every handle or DID in the flags. It prefixes each error
// with the name of the flag.
func (m *Market) eachAccount(do func(account *string) error) error {
	var errs []error
	for _, flag := range []struct {
		name               string
		accounts, keywords []string
	}{
		{"--bidders", m.Bidders, []string{requester.Anybody, market.Vouched}},
		{"--local-guests-for", m.GuestsFor, nil},
		{"--kubernetes-guests-for", m.Pods.Tenants, []string{kubernetesguests.AnyTenant}},
	} {
		for i := range flag.accounts {
			if slices.Contains(flag.keywords, flag.accounts[i]) {
				continue
			}
			if err := do(&flag.accounts[i]); err != nil {
				errs = append(errs, fmt.Errorf("%s %w", flag.name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// validateAccounts checks the syntax of the accounts in the flags.
func (m *Market) validateAccounts() error {
	return m.eachAccount(func(account *string) error {
		_, err := atproto.ParseAccount(*account)
		return err
	})
}

// resolveAccounts replaces the handles in the flags with their DIDs.
func (m *Market) resolveAccounts(ctx context.Context, ids atproto.Identities) error {
	return m.eachAccount(func(account *string) error {
		did, err := atproto.ResolveAccount(ctx, ids, *account)
		if err == nil && did != *account {
			klog.FromContext(ctx).Info("Resolved a handle", "handle", *account, "did", did)
			*account = did
		}
		return err
	})
}

func (m *Market) identities() *atproto.DIDResolver {
	return &atproto.DIDResolver{PLCURL: m.PLCURL, HTTP: pdsnet.NewHTTPClient(m.AllowPrivatePDS)}
}
