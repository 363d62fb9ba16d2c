package bidder

import (
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

func TestUnfit(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*v1alpha1.ComputeOffer, *socialweb.MarketRfp)
		want   string
	}{
		"unchanged":     {func(*v1alpha1.ComputeOffer, *socialweb.MarketRfp) {}, ""},
		"anyone":        {func(o *v1alpha1.ComputeOffer, _ *socialweb.MarketRfp) { o.Spec.Requesters = []string{Anyone} }, ""},
		"nobody":        {func(o *v1alpha1.ComputeOffer, _ *socialweb.MarketRfp) { o.Spec.Requesters = nil }, "the offer does not admit the requester"},
		"others wanted": {func(_ *v1alpha1.ComputeOffer, r *socialweb.MarketRfp) { r.BidderDids = []string{bob} }, "the request excludes this bidder"},
		"denied":        {func(_ *v1alpha1.ComputeOffer, r *socialweb.MarketRfp) { r.DenyBidderDids = []string{us} }, "the request excludes this bidder"},
		"no image":      {func(_ *v1alpha1.ComputeOffer, r *socialweb.MarketRfp) { r.Image = new("plan9") }, "there is no such image"},
		"second image":  {func(_ *v1alpha1.ComputeOffer, r *socialweb.MarketRfp) { r.Image = new("alpine") }, ""},
		"too large": {func(o *v1alpha1.ComputeOffer, r *socialweb.MarketRfp) {
			o.Spec.LargestGuest, r.Size = &v1alpha1.GuestSize{CPU: quantity("2")}, &socialweb.MarketRfp_Size{CpuMillis: new(int64(2001))}
		}, "its largest guest has cpu 2, but 3 was requested"},
		"too large by default": {func(o *v1alpha1.ComputeOffer, _ *socialweb.MarketRfp) {
			o.Spec.LargestGuest = &v1alpha1.GuestSize{Memory: quantity("512Mi")}
		}, "its largest guest has memory 512Mi, but 1Gi was requested"},
		"a container for a released requester": {func(o *v1alpha1.ComputeOffer, _ *socialweb.MarketRfp) {
			o.Spec.Provider = v1alpha1.ProviderContainer
		}, "the requester may not know that containers exist"},
		"a container": {func(o *v1alpha1.ComputeOffer, r *socialweb.MarketRfp) {
			o.Spec.Provider, r.Isolation = v1alpha1.ProviderContainer, new("any")
		}, ""},
		"another architecture": {func(o *v1alpha1.ComputeOffer, r *socialweb.MarketRfp) {
			o.Status.Platforms = []v1alpha1.ImagePlatform{{Image: "alpine", Architecture: "arm64"}, {Image: o.Spec.Images[0].Name, Architecture: "amd64"}}
			r.Architecture = new("arm64")
		}, "its architecture is amd64, and the contract requires arm64"},
		"deleted offer": {func(o *v1alpha1.ComputeOffer, _ *socialweb.MarketRfp) { o.DeletionTimestamp = &metav1.Time{} }, "the offer is being withdrawn"},
	} {
		o, r := anOffer(), aRequest()
		c.change(o, r)
		if got := Unfit(o, us, alice, r); got != c.want {
			t.Errorf("%s: Unfit = %q, want %q", name, got, c.want)
		}
	}
}

// When the bidder claims a request, it reserves capacity for the guest. The reservation lasts until
// the guest appears in the cache, so the guest is never counted twice.
func TestReservations(t *testing.T) {
	o := anOffer()
	o.Spec.Capacity = &v1alpha1.OfferedCapacity{CPU: quantity("3"), Guests: new(int32(3))}
	o.Spec.GuestsPerRequester = new(int32(2))
	one := &socialweb.MarketRfp_Size{CpuMillis: new(int64(1000))}
	key := func(did, rkey string) Key { return Key{"w", "offer", did, rkey} }
	var r reservations
	reserve := func(k Key, size *socialweb.MarketRfp_Size, want bool, guests ...*v1alpha1.ManagedDeployment) {
		t.Helper()
		if got := r.reserve(k, o, size, guests); got != want {
			t.Errorf("reserve(%s) = %t, want %t", k.GetName(), got, want)
		}
	}
	reserve(key(alice, "1"), one, true)
	reserve(key(alice, "1"), one, true) // Reserving twice has no effect.
	reserve(key(alice, "2"), one, true)
	reserve(key(alice, "3"), one, false) // Each requester is limited to two guests.
	reserve(key(bob, "1"), &socialweb.MarketRfp_Size{CpuMillis: new(int64(1001))}, false)
	reserve(Key{"w", "another offer", bob, "1"}, one, true)
	r.release(key(alice, "2"))
	reserve(key(bob, "2"), one, true)
	// The guest for alice's first request appears in the cache. The guest now counts instead of its
	// reservation.
	seen := &v1alpha1.ManagedDeployment{Spec: v1alpha1.ManagedDeploymentSpec{Tenant: alice, Workloads: []v1alpha1.Workload{{CPU: quantity("1")}}}}
	seen.Name = r.taken[key(alice, "1")].Name
	reserve(key(bob, "3"), one, true, seen)
	reserve(key(bob, "4"), one, false, seen)
	if full := r.full(key(alice, "5"), o, one, []*v1alpha1.ManagedDeployment{seen}); full != "the offer does not have enough capacity for the guest" {
		t.Errorf("full = %q, want a message about the capacity", full)
	}
}

func TestCapacityCountsTheEffectiveSize(t *testing.T) {
	cpu := func(millis int64) *socialweb.MarketRfp_Size { return &socialweb.MarketRfp_Size{CpuMillis: &millis} }
	for _, c := range []struct {
		provider string
		size     *socialweb.MarketRfp_Size
		want     int
	}{{"qemu", nil, 2}, {"qemu", cpu(1), 2}, {"kubernetes", nil, 2}, {"kubernetes", cpu(500), 4}, {"kubernetes", cpu(1), 5}} {
		o := anOffer()
		o.Spec.Provider, o.Spec.Capacity = c.provider, &v1alpha1.OfferedCapacity{CPU: quantity("2"), Storage: quantity("50Gi")}
		var r reservations
		got := 0
		for got < 10 && r.reserve(Key{RKey: fmt.Sprint(got)}, o, c.size, nil) {
			got++
		}
		if got != c.want {
			t.Errorf("%s, %+v: %d guests fit, want %d", c.provider, requestedSize(c.size), got, c.want)
		}
	}
}
