package offerings

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/lexicons"
)

// These constants limit how many offerings are read at once, and how long the reading can take.
// Anyone can publish an offering, so there can be many accounts to read. The PDSes of those
// accounts are untrusted.
const (
	concurrentOffers = 8
	offerTimeout     = 20 * time.Second
)

// maxReceiptPages limits the receipts that are counted for one account.
const maxReceiptPages = 10

// Offer summarizes an account's offering. Text from the record is quoted if it contains special
// characters.
type Offer struct {
	Images, LargestGuest, Price string
	// Platforms lists the different platforms of the images.
	Platforms string
	// ImageNames lists the images without quotes, so a caller must check them. The first is the default.
	ImageNames []string
	// OnlyProcesses is true if every image runs as a sandboxed process.
	OnlyProcesses bool
	// Region is empty if the offering has no region.
	Region string
	// RefreshedAt is zero if the offering's timestamp is invalid.
	RefreshedAt time.Time
	// Kept is the number of contracts for which the account provided a guest. Failed is the number
	// of contracts that the account reported as failed. Each number ends in "+" if it is a lower
	// bound.
	Kept, Failed string
}

// ReadOffers reads the offerings of several accounts in parallel. It returns an offer and an error
// for each DID. Both are nil if the account has no offering. The argument "known" maps DIDs to PDS
// URLs. If an account is not in that map, the resolver finds its PDS.
func ReadOffers(ctx context.Context, ids *client.Identities, dids []string, known map[string]string) ([]*Offer, []error) {
	offers := make([]*Offer, len(dids))
	errs := make([]error, len(dids))
	var readers errgroup.Group
	readers.SetLimit(concurrentOffers)
	for i, did := range dids {
		readers.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, offerTimeout)
			defer cancel()
			pds := known[did]
			if pds == "" {
				_, pds = ids.ResolveLocal(ctx, did)
			}
			repo, err := client.OpenRepository(ctx, did, pds, ids.DIDResolver)
			if err == nil {
				offers[i], err = readOffer(ctx, repo)
			}
			if err != nil {
				errs[i] = fmt.Errorf("%s: %w", did, err)
			}
			return nil
		})
	}
	_ = readers.Wait() // The readers report their errors in errs.
	return offers, errs
}

// readOffer reads an account's offering and verifies the record's proof. It returns nil if the
// account has no offering.
func readOffer(ctx context.Context, repo *atproto.Client) (*Offer, error) {
	rec, _, err := repo.ProveRecord(ctx, atproto.Key{Collection: lexicons.MarketOffering, RKey: "self"})
	if rec == nil || err != nil {
		return nil, err
	}
	o, err := market.Decode[socialweb.MarketOffering](lexicons.MarketOffering, rec)
	if err != nil {
		return nil, err
	}
	kept, failed, err := trackRecord(ctx, repo)
	if err != nil {
		return nil, err
	}
	summary := &Offer{Images: printable.Truncate(imagesOf(o), 100), LargestGuest: sizeOf(o.LargestGuest), Price: "free", Kept: kept, Failed: failed}
	if price, err := market.ReadPrice(o.Price); err != nil {
		summary.Price = "unreadable"
	} else if price.Currency != "" {
		summary.Price = price.String()
	}
	platforms := sets.New[string]()
	for _, image := range o.Images {
		summary.ImageNames = append(summary.ImageNames, image.Name)
		platforms.Insert(cmp.Or(market.PlatformOf(image.Architecture, image.Isolation).String(), "unknown"))
	}
	summary.Platforms = printable.Truncate(strings.Join(sets.List(platforms), ","), 100)
	summary.OnlyProcesses = !slices.ContainsFunc(o.Images, func(image *socialweb.MarketOffering_Image) bool {
		return ptr.Deref(image.Isolation, "") != market.IsolationProcess
	})
	if o.Region != nil {
		summary.Region = printable.Quote(*o.Region)
	}
	if at, err := time.Parse(time.RFC3339, o.RefreshedAt); err == nil {
		summary.RefreshedAt = at
	}
	return summary, nil
}

func imagesOf(o *socialweb.MarketOffering) string {
	names := make([]string, len(o.Images))
	for i, image := range o.Images {
		names[i] = printable.Quote(image.Name)
	}
	return strings.Join(names, ",")
}

func sizeOf(s *socialweb.MarketRfp_Size) string {
	if s == nil {
		return "any"
	}
	var parts []string
	if s.CpuMillis != nil {
		parts = append(parts, resource.NewMilliQuantity(*s.CpuMillis, resource.DecimalSI).String()+" cpu")
	}
	for _, b := range []struct {
		bytes *int64
		what  string
	}{{s.MemoryBytes, "memory"}, {s.StorageBytes, "storage"}} {
		if b.bytes != nil {
			parts = append(parts, units.FormatSize(*b.bytes)+" "+b.what)
		}
	}
	return strings.Join(parts, ", ")
}

// trackRecord counts an account's receipts by state. The first result counts the states "held",
// "released" and "ended". The second result counts the state "failed". The counts end in "+" if the
// account has too many receipts to list.
func trackRecord(ctx context.Context, repo *atproto.Client) (kept, failed string, err error) {
	count, cursor, more := map[string]int{}, "", "+"
	for range maxReceiptPages {
		page, next, err := repo.ListRecords(ctx, lexicons.MarketReceipt, cursor, 100)
		if err != nil {
			return "", "", fmt.Errorf("receipts: %w", err)
		}
		for _, r := range page {
			if state, _ := r.Value["state"].(string); market.IsFinal(state) || state == market.ReceiptHeld {
				count[state]++
			}
		}
		if cursor = next; cursor == "" || len(page) == 0 {
			more = ""
			break
		}
	}
	return strconv.Itoa(count["held"]+count["released"]+count["ended"]) + more, strconv.Itoa(count["failed"]) + more, nil
}
