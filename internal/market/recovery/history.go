package recovery

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Rental is an award with what its host reports.
type Rental struct {
	Award
	// Receipt is the zero value if the host has none, or if its repository cannot be read.
	Receipt Receipt `json:"receipt,omitzero"`
}

// Receipt summarizes a receipt record.
type Receipt struct {
	// Key is the record key, which is also the name of the host's ManagedDeployment.
	Key    string `json:"key"`
	Tenant string `json:"tenant"`
	// Claimant is the UID of the ComputeOffer that wrote the receipt.
	Claimant string `json:"claimant"`
	State    string `json:"state"`
	Stopped  bool   `json:"stopped,omitempty"`
	// Endpoint is the HOST:PORT of the guest's SSH server.
	Endpoint string   `json:"endpoint,omitempty"`
	HostKeys []string `json:"hostKeys,omitempty"`
}

// SummarizeReceipt returns the summary of a valid receipt.
func SummarizeReceipt(r *socialweb.MarketReceipt) Receipt {
	summary := Receipt{Key: market.BidKey(r.Rfp.Uri), Claimant: r.Claimant, State: r.State, HostKeys: r.SshHostKeys}
	summary.Tenant, _ = market.SplitURI(r.Rfp.Uri)
	summary.Stopped = market.ReadPower(r.Power).PowerState == v1alpha1.PowerStopped
	for _, e := range r.Endpoints {
		if e.Name == "ssh" {
			summary.Endpoint = net.JoinHostPort(e.Address, strconv.FormatInt(e.Port, 10))
		}
	}
	return summary
}

// History returns the account's awards that have accepted a bid, oldest first.
func (a Account) History(ctx context.Context, hosts Hosts) ([]Rental, error) {
	awards, err := a.awards(ctx)
	if err != nil {
		return nil, err
	}
	awards = slices.DeleteFunc(awards, func(award Award) bool { return award.Bidder == "" })
	receipts := a.readReceipts(ctx, hosts, awards)
	history := make([]Rental, len(awards))
	for i, award := range awards {
		history[i].Award = award
		receipt, err := market.Decode[socialweb.MarketReceipt](lexicons.MarketReceipt, cmp.Or(receipts[award.Key], &atproto.Record{}))
		if err == nil && receipt.Rfp.Uri == market.URI(a.DID, rfpKey(award.Key)) {
			history[i].Receipt = SummarizeReceipt(receipt)
		}
	}
	return history, nil
}

// History calls [Account.History] for an AtprotoRepo.
func (c Client) History(ctx context.Context, repo string) ([]Rental, error) {
	var list GuestList
	err := call(ctx, c.API.Get().Resource("atprotorepos").Name(repo).SubResource(SubresourceGuests).Param("history", "true"), nil, &list)
	return list.History, err
}
