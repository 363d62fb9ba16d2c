package ratelimit

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testdev.Main(m)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pointsLeft returns the number of write points that remain in the account's rate limit. The PDS
// reports that number in response headers, so the function spends one point on a write.
func pointsLeft(t *testing.T, d *testdev.Dev) int {
	t.Helper()
	_, err := d.Repo.DeleteRecord(t.Context(), atproto.Key{Collection: "com.example.none", RKey: "a"}, atproto.Swap{Any: true})
	must(t, err)
	points, _ := d.Repo.Budget().WritePoints(d.Repo.DID())
	return points.Left
}

// spend uses up the given number of write points, by sending one batch with that many writes. The
// number must exceed 200, which is the PDS's maximum batch size. The PDS then deducts the points,
// but rejects the batch.
func spend(t *testing.T, c *testpds.Client, points int) {
	t.Helper()
	write := map[string]any{"$type": "com.atproto.repo.applyWrites#delete", "collection": "com.example.none", "rkey": "a"}
	err := c.Procedure(t.Context(), "com.atproto.repo.applyWrites", map[string]any{"repo": c.DID, "writes": slices.Repeat([]any{write}, points)}, nil)
	if err == nil || !strings.Contains(err.Error(), "Too many writes") {
		t.Fatalf("spend %d points: %v", points, err)
	}
}

// held waits until every rfp has a guest, and returns the names of the guests' deployments.
func held(t *testing.T, d *testdev.Dev, contracts int) (names []string) {
	t.Helper()
	api := d.Client.SocialwebV1alpha1()
	testwait.Until(t, "a guest for every rfp", func() error {
		list, err := api.ComputeContracts().List(t.Context(), metav1.ListOptions{})
		if err != nil {
			return err
		}
		names = nil
		for i := range list.Items {
			switch c := &list.Items[i]; {
			case c.Status.Phase == v1alpha1.ComputeHeld:
				names = append(names, c.OwnerReferences[0].Name)
			case c.Status.Attempt == nil || c.Status.Attempt.Bid != nil:
				return fmt.Errorf("%s is in progress: %+v", c.Name, c.Status.Conditions)
			}
		}
		if len(list.Items) < contracts || len(names) == 0 {
			return fmt.Errorf("%d contracts, %d held", len(list.Items), len(names))
		}
		rfps, _, err := d.Repo.ListRecords(t.Context(), lexicons.MarketRFP, "", 100)
		if err == nil && len(rfps) != len(names) {
			return fmt.Errorf("%d rfps, %d held", len(rfps), len(names))
		}
		return err
	})
	return names
}

func TestEveryGuestCanBeReleased(t *testing.T) {
	pds := testpds.StartReference(t, testpds.Options{RateLimits: true})
	d := testdev.Start(t, testdev.Options{PDS: pds, Controller: true, Guests: testguest.Program(t)})
	api, alice, ctx := d.Client.SocialwebV1alpha1(), pds.Clients()["alice"], t.Context()

	// Request the first guest by writing a record directly to the PDS. The record gives the guest's
	// size in the alternative fields "cpus" and "mem". Its user data has the maximum length.
	const head, tail = "#!/bin/sh\n#", "\necho complete\n"
	alice.Put(t, lexicons.Infra, "first", map[string]any{"$type": lexicons.Infra, "createdAt": "2026-01-02T03:04:05Z", "contracts": []any{
		map[string]any{"name": "a", "state": "requested", "cpus": 1, "mem": "1G", "userData": head + strings.Repeat("x", 65536-len(head+tail)) + tail},
	}})
	testwait.Until(t, "the last line of the user data", func() error {
		log, err := api.RESTClient().Get().Resource("computecontracts").Name("infra-first-a").SubResource("log").DoRaw(ctx)
		if err == nil && !strings.Contains(string(log), "complete") {
			return fmt.Errorf("log %q", log)
		}
		return err
	})

	spend(t, alice, 4000)
	spend(t, alice, pointsLeft(t, d)-400)
	for i := range 60 {
		infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("guest-%d", i)}}
		infra.Spec.Contracts = []v1alpha1.Contract{{Name: "a", State: v1alpha1.ContractRequested}}
		_, err := api.Infras().Create(ctx, infra, metav1.CreateOptions{})
		must(t, err)
	}
	names := held(t, d, 61)
	t.Logf("%d guests are held, and %d points are left", len(names), pointsLeft(t, d))
	if len(names) < 10 {
		t.Errorf("only %d guests are held, want at least 10", len(names))
	}

	// Edit a deployment until only the reserved write points are left.
	var err error
	for i := 0; err == nil; i++ {
		err = api.RESTClient().Patch(types.MergePatchType).Resource("infras").Name("first").
			Body(fmt.Appendf(nil, `{"spec":{"description":"%d"}}`, i)).MaxRetries(0).Do(ctx).Error()
	}
	gc := market.Account{API: api.RESTClient(), Repo: "default"}.Delete(ctx, atproto.Key{Collection: lexicons.MarketRFP, RKey: "old"}, "cid")
	for _, err := range []error{err, gc} {
		if _, delayed := apierrors.SuggestsClientDelay(err); !delayed || !apierrors.IsTooManyRequests(err) || !strings.Contains(err.Error(), "reserved") {
			t.Fatalf("got %v, want a 429 that names the reserve", err)
		}
	}

	// The next contract ends before its rfp is published. Ending it must cost no write points.
	unpublished := &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: "unpublished"}}
	first, err := api.ComputeContracts().Get(ctx, "infra-first-a", metav1.GetOptions{})
	must(t, err)
	unpublished.Spec = first.Spec
	_, err = api.ComputeContracts().Create(ctx, unpublished, metav1.CreateOptions{})
	must(t, err)
	testwait.Until(t, "the rate limit on the rfp", func() error {
		c, err := api.ComputeContracts().Get(ctx, unpublished.Name, metav1.GetOptions{})
		if err == nil && compute.Reason(c, v1alpha1.ConditionRecordsWritable) != v1alpha1.ReasonRepoRateLimited {
			return fmt.Errorf("conditions %+v", c.Status.Conditions)
		}
		return err
	})
	must(t, api.ComputeContracts().Delete(ctx, unpublished.Name, metav1.DeleteOptions{}))
	testwait.Until(t, "the deletion of the unpublished request", func() error {
		if c, err := api.ComputeContracts().Get(ctx, unpublished.Name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return errors.Join(err, fmt.Errorf("status %+v", c.Status))
		}
		return nil
	})

	for i, name := range names {
		if i%2 == 0 {
			must(t, api.Infras().Delete(ctx, name, metav1.DeleteOptions{}))
			continue
		}
		must(t, api.RESTClient().Patch(types.JSONPatchType).Resource("infras").Name(name).
			Body([]byte(`[{"op":"replace","path":"/spec/contracts/0/state","value":"Released"}]`)).MaxRetries(0).Do(ctx).Error())
	}
	testwait.Until(t, "the deletion of all guests and of the deleted Infras", func() error {
		guests, err := d.Hosting.ManagedDeployments().List(ctx, metav1.ListOptions{})
		must(t, err)
		infras, err := api.Infras().List(ctx, metav1.ListOptions{ResourceVersion: "0"})
		must(t, err)
		if len(guests.Items) > 0 || len(infras.Items) != 61-(len(names)+1)/2 {
			return fmt.Errorf("%d guests and %d Infras are left", len(guests.Items), len(infras.Items))
		}
		return nil
	})
	t.Logf("%d points are left", pointsLeft(t, d))
}
