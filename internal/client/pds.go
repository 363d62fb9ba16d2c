package client

import (
	"context"
	"fmt"
	"strings"

	"github.com/bluesky-social/indigo/atproto/syntax"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// PDSError wraps an error from a PDS. It deliberately has no Unwrap method. Otherwise a failure to
// reach the PDS could be reported as a failure to reach the API server.
type PDSError struct{ Err error }

// Error implements error.
func (e *PDSError) Error() string { return e.Err.Error() }

// PDSes maps the DID of each AtprotoRepo in the cluster to the URL of its PDS.
func (c *Client) PDSes(ctx context.Context) (map[string]string, error) {
	repos, err := c.API.AtprotoRepos().List(ctx, metav1.ListOptions{})
	if apierrors.IsForbidden(err) {
		return nil, nil // The caller finds the PDSes through the DID directory instead.
	}
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for i := range repos.Items {
		out[repos.Items[i].Status.DID] = repos.Items[i].Status.PDS
	}
	return out, nil
}

// PDSOf returns the base URL of the PDS that an AtprotoRepo uses.
func (c *Client) PDSOf(ctx context.Context, repo string) (string, error) {
	r, err := c.Repo(ctx, repo)
	if err != nil {
		return "", err
	}
	if r.Status.PDS == "" {
		return "", fmt.Errorf("atprotorepo %s: its PDS is not known yet: check its conditions", repo)
	}
	return r.Status.PDS, nil
}

// OpenRepository returns a client for an account's repository. If pds is empty, resolver looks up the PDS.
func OpenRepository(ctx context.Context, did, pds string, resolver *atproto.DIDResolver) (*atproto.Client, error) {
	config := atproto.Config{PDS: pds, DID: did, HTTP: pdsnet.NewHTTPClient(true), UserAgent: "kubectl-infra"}
	if pds != "" {
		identity, err := atproto.NewPDSIdentity(config)
		if err != nil {
			return nil, err
		}
		config.Keys = atproto.NewKeys(identity, nil)
		return atproto.NewClient(config)
	}
	config.HTTP = resolver.HTTP // Another account controls this address, so the resolver's restrictions apply.
	id, err := resolver.Resolve(ctx, did)
	if err != nil {
		return nil, err
	}
	config.PDS = strings.TrimSuffix(id.PDSEndpoint(), "/")
	config.Keys = atproto.NewKeys(resolver, nil)
	return atproto.NewClient(config)
}

// FetchRecord reads a record from a PDS. The PDS may have a private address, because its URL comes from
// the user's own cluster.
func FetchRecord(ctx context.Context, pds, uri string) (*atproto.Record, error) {
	at, err := syntax.ParseATURI(uri)
	if err != nil {
		return nil, err
	}
	config := atproto.Config{PDS: pds, DID: at.Authority().String(), HTTP: pdsnet.NewHTTPClient(true), UserAgent: "kubectl-infra"}
	defer config.HTTP.CloseIdleConnections()
	// The caller wants to see what this PDS stores, so get the account's signing key from the same
	// PDS instead of from a DID directory.
	identity, err := atproto.NewPDSIdentity(config)
	if err != nil {
		return nil, err
	}
	config.Keys = atproto.NewKeys(identity, nil)
	repo, err := atproto.NewClient(config)
	if err != nil {
		return nil, err
	}
	return repo.GetRecord(ctx, atproto.Key{Collection: at.Collection().String(), RKey: at.RecordKey().String()})
}
