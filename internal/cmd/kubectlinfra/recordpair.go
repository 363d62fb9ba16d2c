package kubectlinfra

import (
	"context"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/client"
)

// pair is a deployment and its record.
type pair struct {
	*client.Deployment
	pds    string
	record *atproto.Record
}

// maxPairReads limits how often readPair reads the object and the record to get a matching pair.
const maxPairReads = 3

// readPair reads a deployment and its record. It retries if the record's CID differs from the CID
// in the deployment's status, because the record may have changed between the two reads.
func readPair(ctx context.Context, c *client.Client, t client.Target) (*pair, error) {
	var p pair
	for range maxPairReads {
		var err error
		if p.Deployment, err = c.Deployment(ctx, t); err != nil {
			return nil, err
		}
		status, binding := p.Status.Record, p.Spec.Record
		if status == nil || status.URI == "" || binding == nil {
			return nil, fmt.Errorf("%s: %w", t.Describe(), errPrivate)
		}
		if p.pds, err = c.PDSOf(ctx, binding.RepoRef.Name); err != nil {
			return nil, err
		}
		if p.record, err = client.FetchRecord(ctx, p.pds, status.URI); err != nil {
			return nil, &client.PDSError{Err: fmt.Errorf("record of %s: %w", t.Describe(), err)}
		}
		if p.record.CID == status.CID {
			break
		}
	}
	return &p, nil
}
