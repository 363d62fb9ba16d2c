package kubectlinfra

import (
	"context"
	"fmt"

	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// pair is a deployment and its record.
type pair struct {
	*deployment
	pds    string
	record *atproto.Record
}

// pdsError wraps an error from a PDS. It deliberately has no Unwrap method, so that a network error
// at the PDS is not reported as a failure to reach the API server.
type pdsError struct{ err error }

// Error implements error.
func (e *pdsError) Error() string { return e.err.Error() }

// maxPairReads limits how often readPair reads the object and the record to get a matching pair.
const maxPairReads = 3

// readPair reads a deployment and its record. It retries if the record's CID differs from the CID
// in the deployment's status, because the record may have changed between the two reads.
func readPair(ctx context.Context, c *client, t target) (*pair, error) {
	var p pair
	for range maxPairReads {
		var err error
		if p.deployment, err = c.deployment(ctx, t); err != nil {
			return nil, err
		}
		status, binding := p.status.Record, p.spec.Record
		if status == nil || status.URI == "" || binding == nil {
			return nil, fmt.Errorf("%s: %w", t.plain(), errPrivate)
		}
		if p.pds, err = c.pdsOf(ctx, binding.RepoRef.Name); err != nil {
			return nil, err
		}
		if p.record, err = fetch(ctx, p.pds, status.URI); err != nil {
			return nil, &pdsError{fmt.Errorf("record of %s: %w", t.plain(), err)}
		}
		if p.record.CID == status.CID {
			break
		}
	}
	return &p, nil
}

// pdsOf returns the base URL of the PDS that an AtprotoRepo uses.
func (c *client) pdsOf(ctx context.Context, repo string) (string, error) {
	r, err := c.repo(ctx, repo)
	if err != nil {
		return "", err
	}
	if r.Status.PDS == "" {
		return "", fmt.Errorf("atprotorepo %s: its PDS is not known yet: check its conditions", repo)
	}
	return r.Status.PDS, nil
}

// fetch reads a record from a PDS. The PDS may have a private address, because its URL comes from
// the user's own cluster.
func fetch(ctx context.Context, pds, uri string) (*atproto.Record, error) {
	at, err := syntax.ParseATURI(uri)
	if err != nil {
		return nil, err
	}
	config := atproto.Config{PDS: pds, DID: at.Authority().String(), HTTP: pdsnet.NewHTTPClient(true), UserAgent: "kubectl-infra"}
	defer config.HTTP.CloseIdleConnections()
	// The goal is to show what this PDS stores, so the PDS is also trusted for the account's
	// signing key.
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
