package recoveryapi

import (
	"context"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/storage/repostore"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var _ repostore.Safeguards = (*Server)(nil)

// AffectsClaim implements repostore.Safeguards.
func (*Server) AffectsClaim(key atproto.Key) bool {
	return key == recovery.ClaimKey || key == recovery.IndexKey
}

// ReadClaim implements repostore.Safeguards.
func (*Server) ReadClaim(ctx context.Context, repo atproto.Repo) (repostore.Claim, error) {
	claim, err := recovery.AccountOf(repo, "").Executor(ctx)
	return repostore.Claim(claim), err
}

// HasGuests implements repostore.Safeguards.
func (*Server) HasGuests(obj runtime.Object) bool {
	status := statusOf(obj)
	return len(status.Requests)+len(status.Replacements) > 0
}

// RequestsGuests implements repostore.Safeguards.
func (*Server) RequestsGuests(record map[string]any) bool {
	contracts, _ := record["contracts"].([]any)
	return slices.ContainsFunc(contracts, func(item any) bool {
		contract, _ := item.(map[string]any)
		return contract["state"] == "requested"
	})
}

// AwardLost implements repostore.Safeguards.
func (s *Server) AwardLost(ctx context.Context, mount repostore.MountedRepo, obj runtime.Object) (bool, error) {
	account, status := recovery.AccountOf(mount.Repo, ""), statusOf(obj)
	if s.Contracts == nil {
		if mount.Access != repostore.AccessReadWrite {
			return false, nil // The awards of a followed repository are in another account.
		}
		return receiptWithoutAward(ctx, account, status)
	}
	client, err := s.Client(mount.Workspace)
	if err != nil {
		return false, err
	}
	var contracts []v1alpha1.ComputeContract
	for _, request := range slices.Concat(status.Requests, status.Replacements) {
		c, err := client.ComputeContracts().Get(ctx, request.ComputeContract, metav1.GetOptions{})
		switch {
		case err == nil:
			contracts = append(contracts, *c)
		case !apierrors.IsNotFound(err):
			return false, err
		}
	}
	return account.AwardLost(ctx, contracts)
}

// receiptWithoutAward finds a lost award without reading ComputeContracts. The deployment's status
// names each receipt, and a receipt's key is a digest of its rfp's URI.
func receiptWithoutAward(ctx context.Context, account recovery.Account, status *socialweb.InfraStatus) (bool, error) {
	receipts := sets.New[string]()
	for _, c := range status.Contracts {
		if _, key := market.SplitURI(c.Receipt); c.Phase == socialweb.ContractPhaseDeployed && key.Collection == lexicons.MarketReceipt {
			receipts.Insert(key.RKey)
		}
	}
	if len(receipts) == 0 {
		return false, nil
	}
	awards, err := account.Records.List(ctx, lexicons.MarketAward)
	if err != nil {
		return false, err
	}
	for rkey := range awards {
		receipts.Delete(market.BidKey(market.URI(account.DID, atproto.Key{Collection: lexicons.MarketRFP, RKey: rkey})))
	}
	return len(receipts) > 0, nil
}

func statusOf(obj runtime.Object) *socialweb.InfraStatus {
	if ephemeral, ok := obj.(*socialweb.EphemeralInfra); ok {
		return &ephemeral.Status.InfraStatus
	}
	return &obj.(*socialweb.Infra).Status
}
