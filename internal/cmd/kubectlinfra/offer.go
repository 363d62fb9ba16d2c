package kubectlinfra

import (
	"cmp"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

const none = "<none>"

// offerCells returns the table cells for an offer.
func offerCells(o *client.Offer, now time.Time) []string {
	seen := none
	if !o.RefreshedAt.IsZero() {
		seen = agoCell(now, o.RefreshedAt)
	}
	return []string{o.Images, o.LargestGuest, o.Price, cmp.Or(o.Region, none), seen, o.Kept, o.Failed}
}

// plain quotes text from another account's record if it contains special characters.
func plain(s string) string { return printable.Quote(s) }
