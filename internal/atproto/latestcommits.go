package atproto

import (
	"context"

	"socialweb.computer/infra-apiserver/internal/atproto/budget"
)

// LatestCommits returns a function that reads the latest commit of any account on cfg.PDS. It
// ignores cfg.DID and cfg.Auth. Event sources use the function for polling, so the requests are
// marked with budget.Housekeeping.
func LatestCommits(cfg Config) (func(ctx context.Context, did string) (Commit, error), error) {
	cfg.DID = anyDID
	cfg, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	r := newRPC(cfg)
	return func(ctx context.Context, did string) (Commit, error) {
		own := cfg
		own.DID = did
		return (&Client{cfg: own, rpc: r}).LatestCommit(budget.Housekeeping(ctx))
	}, nil
}
