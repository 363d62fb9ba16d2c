package components

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-base/metrics/legacyregistry"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/diagnosis"
	"socialweb.computer/infra-apiserver/internal/controller/notifier"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testreceiver"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// The receiver fails while an offer has a problem, and later the API server stops.
func TestFailedDeliveryAndOutage(t *testing.T) {
	notifier.RegisterMetrics()
	d, inbox, pings := testdev.Start(t, testdev.Options{}), testreceiver.Start(t), testreceiver.Start(t)
	api, err := client.New(d.Config)
	require.NoError(t, err)
	createUnpublishedOffer(t, d)
	to := notifier.Receivers{URLFile: inbox.URLFile, PingURLFile: pings.URLFile}
	c, stop := testreceiver.RunNotifier(t, d.Config, to)
	reasons := func() (list []string) {
		for _, p := range problem.List(diagnosis.ReadWorkspace(t.Context(), api, api), c.Now()) {
			require.NotContains(t, p.Message, testreceiver.Token)
			list = append(list, p.Reason)
		}
		return list
	}
	awaitReasons := func(want ...string) {
		testwait.Until(t, "the problems", func() error {
			c.Pass(t, time.Minute)
			if got := reasons(); !slices.Equal(got, want) {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}

	inbox.Failing.Store(true)
	c.Pass(t, 11*time.Minute)
	require.Len(t, pings.Take(), 3)
	awaitReasons("NotifyFailed", "NotPublished")
	stop()
	require.Zero(t, warnings(t), "a former leader counts nothing")
	c, _ = testreceiver.RunNotifier(t, d.Config, to)
	require.Equal(t, 2, warnings(t))
	c.Pass(t, time.Minute)
	require.Contains(t, reasons(), "NotifyFailed", "a restart must not hide the failure")

	inbox.Failing.Store(false)
	pings.Failing.Store(true)
	awaitReasons("PingFailed", "NotPublished")
	c.Pass(t, 10*time.Minute)
	require.Regexp(t, `(?s)could not be delivered.*computeoffer/spare: NotPublished.*PingFailed`, strings.Join(inbox.Take(), "\n"))

	d.Stop(t)
	pings.Take()
	pings.Failing.Store(false)
	testwait.Until(t, "a message about the outage", func() error {
		c.Pass(t, time.Minute)
		text := strings.Join(inbox.Take(), "\n")
		require.NotContains(t, text, "Ended")
		if !strings.Contains(text, problem.ReasonUnreadable) {
			return errors.New("none has arrived")
		}
		return nil
	})
	require.Empty(t, pings.Take())
}

func warnings(t *testing.T) int {
	families, err := legacyregistry.DefaultGatherer.Gather()
	require.NoError(t, err)
	for _, family := range families {
		for _, series := range family.GetMetric() {
			if family.GetName() == "infra_controller_problems" && series.GetLabel()[0].GetValue() == "warning" {
				return int(series.GetGauge().GetValue())
			}
		}
	}
	return -1
}

func TestEndIsReportedAfterARestart(t *testing.T) {
	d, inbox, pings := testdev.Start(t, testdev.Options{}), testreceiver.Start(t), testreceiver.Start(t)
	createUnpublishedOffer(t, d)
	to := notifier.Receivers{URLFile: inbox.URLFile, PingURLFile: pings.URLFile}
	c, stop := testreceiver.RunNotifier(t, d.Config, to)
	for range 3 { // Uptime Kuma allows only one second beyond its period.
		c.Pass(t, 4*time.Minute+30*time.Second)
		require.NotEmpty(t, pings.Take())
	}
	require.Contains(t, strings.Join(inbox.Take(), ""), "computeoffer/spare: NotPublished")
	stop()

	_, err := d.Hosting.ComputeOffers().Patch(t.Context(), "spare", types.MergePatchType, []byte(`{"metadata": {"finalizers": null}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	require.NoError(t, d.Hosting.ComputeOffers().Delete(t.Context(), "spare", metav1.DeleteOptions{}))
	for _, want := range []string{"Nothing needs attention.\n\nEnded: computeoffer/spare: NotPublished", ""} {
		c, stop = testreceiver.RunNotifier(t, d.Config, to)
		c.Pass(t, 10*time.Minute)
		stop()
		_, text, _ := strings.Cut(strings.Join(inbox.Take(), ""), ": ")
		require.Equal(t, want, text)
	}
}

func createUnpublishedOffer(t *testing.T, d *testdev.Dev) {
	_, err := d.Hosting.ComputeOffers().Create(t.Context(), &hosting.ComputeOffer{
		ObjectMeta: metav1.ObjectMeta{Name: "spare"},
		Spec: hosting.ComputeOfferSpec{
			RepoRef: hosting.RepoReference{Name: "default"}, Provider: "local", Images: []hosting.OfferedImage{{Name: "host"}}, Requesters: []string{d.PDS.DID},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
}
