package kubectlinfra

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/lexicons"
)

const none = "<none>"

// maxReceiptPages limits the receipts that are counted for one account.
const maxReceiptPages = 10

// offer summarizes an account's offering. Text from the record is quoted if it contains special
// characters.
type offer struct {
	images, largestGuest, price string
	// region is empty if the offering has no region.
	region string
	// refreshedAt is zero if the offering's timestamp is invalid.
	refreshedAt time.Time
	// kept and failed count the account's contracts. They end in "+" if they are lower bounds.
	kept, failed string
}

// offerCells returns the table cells for an offer.
func offerCells(o *offer, now time.Time) []string {
	seen := none
	if !o.refreshedAt.IsZero() {
		seen = agoCell(now, o.refreshedAt)
	}
	return []string{o.images, o.largestGuest, o.price, cmp.Or(o.region, none), seen, o.kept, o.failed}
}

// readOffer reads an account's offering and verifies the record's proof. It returns nil if the
// account has no offering.
func readOffer(ctx context.Context, repo *atproto.Client) (*offer, error) {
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
	summary := &offer{images: printable.Truncate(imagesOf(o), 100), largestGuest: sizeOf(o.LargestGuest), price: "free", kept: kept, failed: failed}
	if price, err := market.ReadPrice(o.Price); err != nil {
		summary.price = "unreadable"
	} else if price.Currency != "" {
		summary.price = price.String()
	}
	if o.Region != nil {
		summary.region = printable.Quote(*o.Region)
	}
	if at, err := time.Parse(time.RFC3339, o.RefreshedAt); err == nil {
		summary.refreshedAt = at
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
			parts = append(parts, resource.NewQuantity(*b.bytes, resource.BinarySI).String()+" "+b.what)
		}
	}
	return strings.Join(parts, ", ")
}

// trackRecord counts the contracts that an account has kept, and those that it has failed. The
// counts end in "+" if the account has too many receipts to list.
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

// plain quotes text from another account's record if it contains special characters.
func plain(s string) string { return printable.Quote(s) }
