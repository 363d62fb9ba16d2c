package hostadmin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// HowToOffer tells a user without an offer how to create one.
const HowToOffer = "run `sudo infra-apiserver standalone setup --offer-to HANDLE` on the host, or create a ComputeOffer"

// maxListedNames limits the names in the error for an ambiguous prefix.
const maxListedNames = 5

// minPrefixLength is the number of characters that a shortened name requires.
const minPrefixLength = 4

// Guest returns the guest that has the given name, or the only rented guest whose name starts with
// it. Other guests require their full names, because people choose similar names such as web and web-2.
func (h *Host) Guest(name string) (*HostedGuest, error) {
	var match *HostedGuest
	var names []string
	for i := range h.Guests {
		switch g := &h.Guests[i]; {
		case g.Name == name:
			return g, nil
		case g.Offer != "" && len(name) >= minPrefixLength && strings.HasPrefix(g.Name, name):
			match, names = g, append(names, g.Name)
		}
	}
	switch {
	case len(names) == 1:
		return match, nil
	case len(names) > 1:
		return nil, fmt.Errorf("%q is the start of %d guests' names, including %s: type more of the name",
			name, len(names), strings.Join(names[:min(len(names), maxListedNames)], ", "))
	case len(name) < minPrefixLength:
		return nil, fmt.Errorf("no hosted guest is named %q: type at least %d characters of a name that `kubectl infra host` lists", name, minPrefixLength)
	case strings.ContainsAny(name, ".:"):
		return nil, fmt.Errorf("no hosted guest is named %q: to select the guests of an account, pass it with --tenant", name)
	}
	return nil, fmt.Errorf("no hosted guest is named %q: run `kubectl infra host` to list the guests", name)
}

// Offer returns the offer with the given name. If the name is empty, it returns the only offer.
func (h *Host) Offer(name string) (*HostOffer, error) {
	names := make([]string, len(h.Offers))
	for i := range h.Offers {
		names[i] = h.Offers[i].Name
	}
	switch i := slices.Index(names, name); {
	case i >= 0:
		return &h.Offers[i], nil
	case len(names) == 0:
		return nil, errors.New("this installation has no offer: to offer guests, " + HowToOffer)
	case name != "":
		return nil, fmt.Errorf("no offer is named %q: specify one of %s", name, strings.Join(names, ", "))
	case len(names) > 1:
		return nil, fmt.Errorf("this installation has %d offers: specify one of %s", len(names), strings.Join(names, ", "))
	}
	return &h.Offers[0], nil
}

// Notice announces when the host ends guests. It has the fields of an eviction and of a drain.
type Notice struct {
	At     time.Time `json:"at"`
	Reason string    `json:"reason"` // An empty reason replaces an earlier one.
}

// Suspend sets a guest's suspension. A nil suspension resumes the guest.
func Suspend(ctx context.Context, c *client.Client, g *HostedGuest, s *v1alpha1.Suspension) error {
	return patchGuest(ctx, c, g, "suspension", s)
}

// Evict schedules the end of a rented guest. A nil notice cancels the eviction.
func Evict(ctx context.Context, c *client.Client, g *HostedGuest, n *Notice) error {
	return patchGuest(ctx, c, g, "eviction", n)
}

// Drain closes an offer, and schedules the end of its guests. A nil notice cancels the drain.
func Drain(ctx context.Context, c *client.Client, o *HostOffer, n *Notice) error {
	patch, err := specFieldPatch(o.object.UID, "drain", n)
	if err == nil {
		_, err = c.Hosting.ComputeOffers().Patch(ctx, o.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
	}
	return err
}

func patchGuest(ctx context.Context, c *client.Client, g *HostedGuest, field string, value any) error {
	patch, err := specFieldPatch(g.object.UID, field, value)
	if err == nil {
		_, err = c.Hosting.ManagedDeployments().Patch(ctx, g.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
	}
	return err
}

// specFieldPatch returns a merge patch for one field of a spec. The patch fails if another object
// has taken the name.
func specFieldPatch(uid types.UID, field string, value any) ([]byte, error) {
	return json.Marshal(map[string]any{"metadata": map[string]any{"uid": uid}, "spec": map[string]any{field: value}})
}
