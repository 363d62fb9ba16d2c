package kubectlinfra

import (
	"fmt"
	"net"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-base/metrics/legacyregistry"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// awaitMatch repeats a command until its output matches a pattern.
func (w *hostWorld) awaitMatch(pattern string, args ...string) {
	w.t.Helper()
	testwait.Until(w.t, pattern, func() error {
		if r := w.do(w.t.Context(), args...); !regexp.MustCompile(pattern).MatchString(r.out + r.err) {
			return fmt.Errorf("got %s%s", r.out, r.err)
		}
		return nil
	})
}

func TestOwnerAcceptsTheHostsNewAddress(t *testing.T) {
	w := newHostWorld(t)
	port := fmt.Sprint(w.rent().Status.Guests[0].Endpoints[0].Port)
	w.run(t, "ssh", "web", "--", "echo kept > file")
	require.Contains(t, w.run(t, "accept-address", "web"), "127.0.0.1:"+port+" (no change)")

	// The first address leads to a server that is not the guest.
	other, err := net.Listen("tcp4", "127.0.0.2:"+port)
	require.NoError(t, err)
	t.Cleanup(func() { _ = other.Close() })
	go func() {
		for conn, err := other.Accept(); err == nil; conn, err = other.Accept() {
			_ = conn.Close()
		}
	}()
	w.patchOffer(`{"address":"127.0.0.2"}`)
	w.awaitMatch(`(?s)127\.0\.0\.2.*accept-address web`, "status")
	w.wantRefusal("the login there has failed", "accept-address", "web")
	w.wantFile("kept", "web")

	w.patchOffer(`{"address":"localhost"}`)
	w.awaitMatch(`(?s)localhost.*accept-address web`, "status")
	require.Contains(t, w.run(t, "accept-address", "web"), "localhost:"+port+"\n")
	w.awaitMatch("localhost", "list", "-o", "json")
	require.NotContains(t, w.do(t.Context(), "status").out, "accept-address")
	w.wantFile("kept", "web")
}

func TestEvictionFromTheOnlyHostShowsItsReason(t *testing.T) {
	w := newHostWorld(t)
	w.run(t, "create", "db", "--data", "/srv")
	guests, err := w.Hosting.ManagedDeployments().List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	evict := func(at time.Time) {
		patch := fmt.Appendf(nil, `{"spec":{"eviction":{"at":%q,"reason":"too loud"}}}`, at.UTC().Format(time.RFC3339))
		w.must(w.Hosting.ManagedDeployments().Patch(t.Context(), guests.Items[0].Name, "application/merge-patch+json", patch, metav1.PatchOptions{}))
	}
	evict(time.Now().Add(time.Hour))
	w.awaitMatch("too loud.*no other host", "list", "-o", "wide")
	evict(time.Now())
	w.awaitMatch("no running guest.*too loud.*no other host", "status")
}

// The store loses a private Infra. The commands in the warning must bring its guest back.
func TestCreateWarnsWhileTheAccountHasOrphans(t *testing.T) {
	w := newHostWorld(t)
	require.NotContains(t, w.do(t.Context(), "create", "db").err, "adopt")
	w.run(t, "ssh", "db", "--", "echo kept > file")
	guest := w.get(t, "db").Status.Guests[0]
	w.offline(func() {
		w.lose("views/infras")
		w.lose("computecontracts")
	})
	w.awaitMatch("kubectl infra orphans", "status")
	require.Contains(t, w.do(t.Context(), "create", "db").err, "kubectl infra adopt db "+guest.Contract+" --award")
	w.run(t, "stage", "db", guest.Contract)
	w.run(t, "wait", "db", "--for=contract/"+guest.Contract+"=Staged")
	r := w.do(t.Context(), "adopt", "db", guest.Contract, "--award", guest.Award)
	require.Zero(t, r.code, r.err)
	require.NotContains(t, r.err, "second guest")
	w.wantFile("kept", "db")

	w.offline(func() {
		for _, resource := range []string{"views/infras", "computecontracts", "atprotorepos"} {
			w.lose(resource)
		}
	})
	w.awaitMatch("takeover.*adopt db", "create", "db", "--dry-run=server")
}

// The server counts a termination whenever it logs "Post-timeout activity".
func TestShutdownIsNoTimeoutOfTheRequestersPoll(t *testing.T) {
	w := newHostWorld(t)
	w.rent()
	w.offline(func() {})
	families, err := legacyregistry.DefaultGatherer.Gather()
	require.NoError(t, err)
	series := map[string]string{}
	for _, f := range families {
		series[f.GetName()] = f.String()
	}
	require.Contains(t, series["apiserver_longrunning_requests"], recovery.SubresourceBackupQueries)
	require.NotContains(t, series["apiserver_request_terminations_total"], recovery.SubresourceBackupQueries)
}
