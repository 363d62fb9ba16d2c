package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/testutil/testreceiver"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

var notificationRows []measure.Row

// BenchmarkNotifications measures how long a host's notice takes to reach the owner of a guest.
func BenchmarkNotifications(b *testing.B) {
	const samples, budget = 5, 30 * time.Second
	offer := &hosting.ComputeOfferSpec{Provider: local.Name, Images: []hosting.OfferedImage{{Name: "host"}}, GuestsPerRequester: new(int32(samples))}
	dir, inbox := localGuestsDir(b), testreceiver.Start(b)
	hostFlags := func(tenant string) []string { return []string{"--local-guests-dir", dir, "--local-guests-for", tenant} }
	two := startTwoInstallations(b, offer, hostFlags, "--notify-url-file", inbox.URLFile)
	times := measure.Turns(b, 0, samples, func(ctx context.Context, i int) (time.Duration, error) {
		name := fmt.Sprintf("evicted-%d", i)
		require.NoError(b, two.requester.requestShell(ctx, name))
		guests, err := two.hosting.ManagedDeployments().List(ctx, metav1.ListOptions{})
		require.NoError(b, err)
		guest := guests.Items[slices.IndexFunc(guests.Items, func(d hosting.ManagedDeployment) bool { return d.Spec.Eviction == nil })]
		time.Sleep(time.Duration(i) * time.Second) // Each sample starts at another point of the notifier's period.
		begin := time.Now()
		patch := fmt.Appendf(nil, `{"spec":{"eviction":{"at":%q}}}`, begin.Add(time.Hour).Format(time.RFC3339))
		_, err = two.hosting.ManagedDeployments().Patch(ctx, guest.Name, types.MergePatchType, patch, metav1.PatchOptions{})
		require.NoError(b, err)
		inbox.Await(b, name+": Notice")
		return time.Since(begin), nil
	})[0]
	row := measure.Row{
		What: "A host's notice reaches the requester, until the POST", Ours: times.String(), Theirs: "the budget: " + budget.String(),
		Ratio: times.Median().Seconds() / budget.Seconds(), Goal: "≤ 1",
	}
	notificationRows = append(notificationRows, row)
	row.Log(b)
}

func notificationsSection() *measure.Section {
	return &measure.Section{
		Title: measure.Notify, Rows: notificationRows,
		Intro: fmt.Sprintf("Measured on %s:\ntwo installations with their own reference PDSes, and a receiver on loopback.", machine),
	}
}
