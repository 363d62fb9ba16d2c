package bench

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	hostingclient "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const (
	// allowedAccounts is the number of accounts that may rent from the host. They are spread over
	// busyPDSes PDSes. On each PDS, an unrelated account writes strangerRate bytes per second.
	allowedAccounts, busyPDSes, strangerRate = 20, 4, 40_000
	// dailyBytes is the goal for an idle host's network traffic, in bytes per day.
	dailyBytes = 100e6
	// manyPosts is the number of posts in a heavily used account.
	manyPosts = 100_000
)

var (
	idleWindow  = flag.Duration("idle-window", 5*time.Minute, "how long BenchmarkBusyPDS counts idle traffic")
	accountRows []measure.Row
)

func addAccountRow(b *testing.B, r measure.Row) {
	b.Helper()
	accountRows = append(accountRows, r)
	r.Log(b)
}

// neighborhood is a host and the accounts that may rent from the host. They run on a network of
// their own.
type neighborhood struct {
	*meteredNetwork
	// home is the PDS of the first allowed account, and host is the host's DID.
	home *testpds.Server
	host string
	// flags are the flags that configure the controllers to use the Jetstream.
	flags     []string
	requester installation
}

func startNeighborhood(b *testing.B, busy, jetstream bool) *neighborhood {
	b.Helper()
	n := &neighborhood{meteredNetwork: newMeteredNetwork(b, (&slowLink{}).delay)}
	var allowed []string
	var own *testpds.Server
	for i := range busyPDSes {
		names := []string{"first"}
		for j := range allowedAccounts / busyPDSes {
			names = append(names, fmt.Sprint("allowed", j))
		}
		pds, clients := n.addPDS(b, append(names, "stranger")...)
		for _, name := range names[1:] {
			allowed = append(allowed, clients[name].DID)
			clients[name].Post(b, 200)
		}
		if busy {
			clients["stranger"].KeepPosting(b, strangerRate)
		}
		switch i {
		case 0:
			own, n.host = pds, pds.Accounts[0].DID
			clients["first"].Post(b, 200)
		case 1:
			n.home, pds.Accounts = pds, pds.Accounts[1:]
		}
	}
	if jetstream {
		n.flags = []string{"--market-events", n.addJetstream(b)}
	}
	dir := b.TempDir()
	b.Cleanup(func() { // After a failure, guests outlive their controller.
		p, err := local.New(supervisor.Config{Dir: dir, Agent: program("infra-guest"), StopGuestsOnExit: true}, allowed...)
		require.NoError(b, err)
		require.NoError(b, p.Close())
	})
	host := startInstallation(b, own, append(n.flags, "--controllers=bidder,hosting", "--guest-agent", program("infra-guest"),
		"--local-guests-dir", dir, "--local-guests-for", n.home.Accounts[0].DID)...)
	config, err := clientcmd.BuildConfigFromFlags("", host.kubeconfig())
	require.NoError(b, err)
	client, err := hostingclient.NewForConfig(config)
	require.NoError(b, err)
	offer := &hosting.ComputeOffer{ObjectMeta: metav1.ObjectMeta{Name: "bench"}, Spec: hosting.ComputeOfferSpec{
		Provider: local.Name, Images: []hosting.OfferedImage{{Name: "host"}}, Requesters: allowed,
	}}
	offer.Spec.RepoRef.Name = "default"
	_, err = client.ComputeOffers().Create(b.Context(), offer, metav1.CreateOptions{})
	require.NoError(b, err)
	testwait.Until(b, "the offer", func() error {
		o, err := client.ComputeOffers().Get(b.Context(), offer.Name, metav1.GetOptions{})
		if err == nil && !meta.IsStatusConditionTrue(o.Status.Conditions, hosting.ConditionReady) {
			return fmt.Errorf("conditions = %+v, want Ready", o.Status.Conditions)
		}
		return err
	})
	return n
}

// awaitChoice waits until the installations have switched from firehoses to polling. It returns
// once no firehose has been open for two seconds. That delay also lets the first polls finish.
func (n *neighborhood) awaitChoice(b *testing.B) {
	b.Helper()
	seen := time.Now()
	testwait.Until(b, "the choice of the event sources", func() error {
		if n.firehoses.Load() > 0 {
			seen = time.Now()
		}
		if time.Since(seen) < 2*time.Second {
			return fmt.Errorf("%d firehoses are open", n.firehoses.Load())
		}
		return nil
	})
}

// shell measures the time from requesting a guest until a command has run in it, and then deletes
// the guest.
func (n *neighborhood) shell(ctx context.Context, i int) (time.Duration, error) {
	begin, name := time.Now(), fmt.Sprint("guest-", i)
	if err := n.requester.requestShell(ctx, name); err != nil {
		return 0, err
	}
	took := time.Since(begin)
	return took, n.requester.remove(ctx, name)
}

// BenchmarkBusyPDS measures an idle host that reads from busy PDSes. Unrelated accounts keep those
// PDSes busy by writing posts. The benchmark then measures how long it takes to get a guest from
// the host.
func BenchmarkBusyPDS(b *testing.B) {
	build(b)
	with, without := startNeighborhood(b, true, true), startNeighborhood(b, true, false)
	quiet := startNeighborhood(b, false, false)
	with.awaitChoice(b)
	without.awaitChoice(b)
	with.bytes.Store(0)
	without.bytes.Store(0)
	quiet.bytes.Store(0)
	time.Sleep(*idleWindow)
	idleRow := func(n *neighborhood, pdses, where string) {
		daily := float64(n.bytes.Load()) * (24 * time.Hour).Seconds() / idleWindow.Seconds()
		addAccountRow(b, measure.Row{
			What: fmt.Sprintf("Idle traffic of a host with %d allowed accounts on %s", allowedAccounts, pdses),
			Ours: fmt.Sprintf("%.0f MB a day", daily/1e6), Theirs: "the budget: 100 MB", Ratio: daily / dailyBytes, Goal: "≤ 1",
			Where: where + ", and one lookup of its DID every five minutes",
		})
	}
	idleRow(with, "busy PDSes, with a Jetstream", "one getLatestCommit for each account every 25 s")
	idleRow(without, "busy PDSes, without a Jetstream", "one getLatestCommit for each account every 25 s")
	idleRow(quiet, "quiet PDSes", "one getLatestCommit for each account every five minutes")

	all := []*neighborhood{quiet, with, without}
	for _, n := range all {
		n.requester = startInstallation(b, n.home, append(n.flags, "--controllers=deployments,requester", "--allow-private-guests", "--bidders", n.host)...)
	}
	with.awaitChoice(b)
	without.awaitChoice(b)
	// The first request is measured separately. Only this request arrives while the host is still
	// polling at its idle rate.
	first := make([]time.Duration, len(all))
	for i, n := range all {
		var err error
		first[i], err = n.shell(b.Context(), -1)
		require.NoError(b, err)
	}
	later := measure.Turns(b, 0, 5, quiet.shell, with.shell, without.shell)
	row := func(what string, busy, quiet, allowed time.Duration) {
		addAccountRow(b, measure.Row{
			What: what, Ours: measure.Round(busy).String(), Theirs: fmt.Sprintf("on quiet PDSes: %s", measure.Round(quiet)),
			Ratio: ratio(busy, quiet), Goal: measure.Allowing(quiet, allowed), Where: "each event of a Jetstream triggers a poll of up to three requests",
		})
	}
	row("First request to shell on busy PDSes, with a Jetstream", first[1], first[0], time.Second)
	row("Later requests to shell on busy PDSes, with a Jetstream", later[1].Median(), later[0].Median(), time.Second)
	row("First request to shell on busy PDSes, without a Jetstream", first[2], first[0], 30*time.Second)
	row("Later requests to shell on busy PDSes, without a Jetstream", later[2].Median(), later[0].Median(), 30*time.Second)
}

// BenchmarkStartWithPosts compares the server's startup for two accounts. One account has many
// posts, and the other is empty.
func BenchmarkStartWithPosts(b *testing.B) {
	build(b)
	n := newMeteredNetwork(b, nil)
	pds, clients := n.addPDS(b, "poster", "empty")
	clients["poster"].Post(b, manyPosts)
	// For each account, record the network traffic of every server start. The first sample is from
	// a start without an existing data directory.
	var bytes [2][]int64
	var sides []measure.Side
	for i, account := range pds.Accounts {
		e := &env{dir: b.TempDir()}
		password := filepath.Join(e.dir, "password")
		require.NoError(b, os.WriteFile(password, []byte(account.Password), 0o600))
		e.args = []string{"dev", "--data-dir", filepath.Join(e.dir, "data"), "--secure-port", "0", "--pds-port", "0", "--controller=false",
			"--pds", pds.URL, "--plc-url", pds.PLCURL, "--identifier", account.DID, "--password-file", password}
		sides = append(sides, func(context.Context, int) (time.Duration, error) {
			n.bytes.Store(0)
			begin := time.Now()
			e.run(b)
			took := time.Since(begin)
			time.Sleep(3 * time.Second) // a new firehose causes a second check after two seconds
			e.stop()
			bytes[i] = append(bytes[i], n.bytes.Load())
			return took, nil
		})
	}
	const restarts = 7
	took := measure.Turns(b, 1, restarts, sides...)
	for what, start := range []int{0, restarts} {
		ours, theirs := bytes[0][start], bytes[1][start]
		addAccountRow(b, measure.Row{
			What: fmt.Sprintf("Bytes of %s with %d posts in the account", []string{"the first start", "a restart"}[what], manyPosts),
			Ours: fmt.Sprintf("%.1f kB", float64(ours)/1e3), Theirs: fmt.Sprintf("an empty account: %.1f kB", float64(theirs)/1e3),
			Ratio: float64(ours) / float64(theirs), Goal: "≤ 1.2", Where: "proofs and commit events grow with the depth of the repository's tree",
		})
	}
	ours, theirs := took[0].Median(), took[1].Median()
	addAccountRow(b, measure.Row{
		What: fmt.Sprintf("Time of a restart with %d posts in the account, median of %d", manyPosts, restarts),
		Ours: measure.Round(ours).String(), Theirs: "an empty account: " + measure.Round(theirs).String(), Ratio: ratio(ours, theirs), Goal: "≤ 1.2",
	})
}

func accountsSection() *measure.Section {
	return &measure.Section{
		Title: measure.Accounts,
		Intro: fmt.Sprintf("Measured on %s:\nembedded PDSes, a directory and a stand-in for a Jetstream, all over TLS. Bytes are counted at the sockets in both directions, without\n"+
			"TCP/IP headers. The host's accounts are on %d PDSes, to each of which a stranger writes %d kB/s, and every request is delayed by %s.\n"+
			"Idle traffic is counted for %s after the event sources are chosen, and scaled to a day.", machine, busyPDSes, strangerRate/1000, linkDelay, *idleWindow),
		Rows: accountRows,
	}
}
