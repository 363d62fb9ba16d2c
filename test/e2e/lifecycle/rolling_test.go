//go:build e2e

package lifecycle

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// soak enables the long version of the tests, with full load.
var soak = os.Getenv("INFRA_SOAK") != ""

// C42: TestRollingRestart restarts the replicas one at a time while clients read, write and watch
// through the aggregator. No request fails, every watch resumes, and an untouched object keeps its
// resourceVersion.
//
// As an exception, one write per connection may fail. The server can close the aggregator's
// connection while a write is in flight. The server then never sees that write, and kube-apiserver
// cannot resend the request body. See docs/troubleshooting.md.
func TestRollingRestart(t *testing.T) {
	rounds, watches := 1, 20
	if soak {
		rounds, watches = 5, 100
	}
	quiet := plane.Infra(t)
	settled(t, quiet)
	l := newLoad(t, 10)
	before := versions(t, quiet)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.run(ctx, 50, watches)
	}()
	for range rounds {
		for _, r := range plane.Replicas {
			r.Stop(t)
			r.Start(t)
		}
	}
	last := plane.Infra(t)
	err := harness.Poll(t.Context(), func(context.Context) error { return l.allSaw(watches, last) })
	cancel()
	<-done
	l.report(t)
	if n := len(plane.Replicas) * rounds; l.crossed > n {
		t.Errorf("%d writes crossed a GOAWAY, want at most %d, one per closed connection", l.crossed, n)
	}
	if err != nil {
		t.Errorf("not every watch resumed: %s", err)
	}
	// No object of quietKind has changed, so watches on that kind should resume without a 410. The
	// exception is a slow etcd, which can make all of them get a 410. High request latencies
	// indicate that case.
	if n := l.expired[quietKind]; n > 2*rounds && !(l.late && l.took[len(l.took)-1] >= historyTimeout/2) {
		t.Errorf("got %d 410 errors on watches of %s, want at most two per round", n, quietKind)
	}
	if diff := cmp.Diff(before, versions(t, quiet)); diff != "" {
		t.Errorf("the untouched object changed, before (-), after (+):\n%s", diff)
	}
}

// settled waits until an object is in sync with its record and has the same resourceVersion on both
// replicas.
func settled(t *testing.T, name string) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		seen := map[string]bool{}
		for _, r := range plane.Replicas {
			o, err := harness.NewClients(t, r.Direct(plane.Config())).Infra.SocialwebV1alpha1().Infras().Get(ctx, name, metav1.GetOptions{ResourceVersion: "0"})
			if err != nil {
				return err
			}
			if o.Status.Record == nil || o.Status.Record.Direction != "InSync" {
				return fmt.Errorf("status.record %+v", o.Status.Record)
			}
			seen[o.ResourceVersion] = true
		}
		if len(seen) != 1 {
			return fmt.Errorf("the replicas have different resourceVersions: %v", seen)
		}
		return nil
	})
}

// versions reads an object from each replica's cache, and returns its resourceVersion and UID.
func versions(t *testing.T, name string) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, r := range plane.Replicas {
		o, err := harness.NewClients(t, r.Direct(plane.Config())).Infra.SocialwebV1alpha1().Infras().Get(t.Context(), name, metav1.GetOptions{ResourceVersion: "0"})
		if err != nil {
			t.Fatal(err)
		}
		out[r.Name] = o.ResourceVersion + " " + string(o.UID)
	}
	return out
}
