package bench

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// The benchmark runs with a small and a large number of deployments, and compares the results. Each
// deployment has contractsEach contracts.
const (
	fewDeployments, manyDeployments = 500, 2000
	contractsEach                   = 3
)

var deployments []measure.Row

func deploymentsSection() *measure.Section {
	return &measure.Section{
		Title: measure.Deployments,
		Intro: fmt.Sprintf("Measured on %s:\nthe controller in `infra-apiserver dev --pds` over the reference PDS. %d deployments of %d contracts each are compared with %d.",
			machine, manyDeployments, contractsEach, fewDeployments),
		Rows: deployments,
	}
}

// BenchmarkDeployments measures the deployment controller. An atproto client writes many records
// whose contracts are in the Requested state. The measurement ends when every deployment is
// Deployed and its record shows that phase. The cost per contract must not depend on the number of
// contracts.
func BenchmarkDeployments(b *testing.B) {
	few, all := converge(b, fewDeployments), converge(b, manyDeployments)
	row := func(what, goal, where string, of func(*converged) float64, show func(float64) string) {
		ours, theirs := of(all), of(few)
		r := measure.Row{
			What: what, Ours: show(ours), Theirs: fmt.Sprintf("of %d: %s", fewDeployments, show(theirs)),
			Ratio: ours / theirs, Goal: goal, Where: where,
		}
		deployments = append(deployments, r)
		r.Log(b)
	}
	each := func(d time.Duration) string { return d.Round(10 * time.Microsecond).String() }
	seconds := func(d time.Duration) float64 { return d.Seconds() }
	took := func(s float64) string { return each(time.Duration(s * float64(time.Second))) }
	plain := func(f float64) string { return fmt.Sprintf("%.2f", f) }
	n := float64(contractsEach)
	row("Time until all are Deployed, per contract", "≤ 1.25", fmt.Sprintf("%s in total for %d contracts; the fulfiller, the controller and the PDS share the same cores", all.deployed.Round(100*time.Millisecond), manyDeployments*contractsEach),
		func(c *converged) float64 { return seconds(c.deployed) / (n * float64(c.size)) }, took)
	row("Time until all statuses are published, per deployment", "≤ 1.25", fmt.Sprintf("%s in total; the PDS commits an account's writes one at a time", all.published.Round(100*time.Millisecond)),
		func(c *converged) float64 { return seconds(c.published) / float64(c.size) }, took)
	row("Requests to the API, per contract", "≤ 1.1", "includes the fulfiller's two status writes, and excludes watches",
		func(c *converged) float64 { return c.api / (n * float64(c.size)) }, plain)
	row("Requests to the PDS, per contract", "≤ 1.1", "status publications, and the reads that verify them; polls of the head are excluded",
		func(c *converged) float64 { return c.pds / (n * float64(c.size)) }, plain)
	row("Repository commits, per deployment", "—", "status publications; faster contracts need fewer",
		func(c *converged) float64 { return c.puts / float64(c.size) }, plain)
	row("Resident memory, per deployment with its contracts", "≤ 1.25", "server, controller, embedded etcd: objects in watch caches and informers, and uncollected garbage. Total: "+strconv.FormatInt(all.memory>>20, 10)+" MiB",
		func(c *converged) float64 { return float64(c.memory-c.empty) / float64(c.size) }, func(f float64) string { return fmt.Sprintf("%.1f KiB", f/1024) })
}

// The type named "converged" holds the cost of bringing all deployments of a repository to the
// Deployed phase. The cost consists of time and resources.
type converged struct {
	size                int
	deployed, published time.Duration
	api, pds, puts      float64
	empty, memory       int64
}

func converge(b *testing.B, size int) *converged {
	b.Helper()
	e := start(b, nil, "--controller")
	out := &converged{size: size, empty: e.rss(b)}
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	var fulfiller errgroup.Group
	fulfiller.Go(func() error { return e.fulfil(ctx) })
	api, pds, puts := e.spent(b)
	begin := time.Now()
	e.request(b, size)
	e.until(b, size, func(o *v1alpha1.Infra) bool { return o.Status.Phase == v1alpha1.PhaseDeployed })
	out.deployed = time.Since(begin)
	e.until(b, size, func(o *v1alpha1.Infra) bool {
		return o.Status.Record != nil && o.Status.Record.Direction == v1alpha1.DirectionInSync && o.Status.Phase == v1alpha1.PhaseDeployed
	})
	out.published = time.Since(begin)
	cancel()
	if err := fulfiller.Wait(); err != nil {
		b.Fatal(err)
	}
	apiNow, pdsNow, putsNow := e.spent(b)
	out.api, out.pds, out.puts, out.memory = apiNow-api, pdsNow-pds, putsNow-puts, e.rss(b)
	e.stop()
	return out
}

// request creates n records that request contracts, in batches of 200.
func (e *env) request(b *testing.B, n int) {
	b.Helper()
	for i := 0; i < n; {
		var writes []any
		for ; len(writes) < 200 && i < n; i++ {
			value := record(fmt.Sprintf("deployment %d", i))
			var contracts []any
			for c := range contractsEach {
				contracts = append(contracts, map[string]any{"name": fmt.Sprintf("c%d", c), "state": "requested", "vmName": "web"})
			}
			value["contracts"] = contracts
			writes = append(writes, map[string]any{
				"$type": "com.atproto.repo.applyWrites#create", "collection": collection, "rkey": fmt.Sprintf("d%05d", i), "value": value,
			})
		}
		if err := e.xrpc(b.Context(), http.MethodPost, "com.atproto.repo.applyWrites", map[string]any{"repo": e.did(), "writes": writes}, nil); err != nil {
			b.Fatal(err)
		}
	}
}

// fulfil moves every requested ComputeContract to Held, until ctx is canceled.
func (e *env) fulfil(ctx context.Context) error {
	contracts := e.client.SocialwebV1alpha1().ComputeContracts()
	next := map[v1alpha1.ComputeContractPhase]v1alpha1.ComputeContractPhase{
		v1alpha1.ComputePending: v1alpha1.ComputeRequesting, v1alpha1.ComputeRequesting: v1alpha1.ComputeHeld,
	}
	var writes errgroup.Group
	writes.SetLimit(16)
	for event := range watchAll(ctx, contracts, &v1alpha1.ComputeContract{}) {
		cc, ok := event.Object.(*v1alpha1.ComputeContract)
		if !ok || event.Type == watch.Deleted {
			continue
		}
		to, ok := next[cc.Status.Phase]
		if !ok {
			continue
		}
		writes.Go(func() error {
			cc := cc.DeepCopy()
			cc.Status.Phase = to
			_, err := contracts.UpdateStatus(ctx, cc, metav1.UpdateOptions{})
			return err
		})
	}
	if err := writes.Wait(); err != nil && ctx.Err() == nil {
		return err
	}
	return nil
}

// until waits for the given number of objects to satisfy the condition.
func (e *env) until(b *testing.B, size int, condition func(*v1alpha1.Infra) bool) {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), 20*time.Minute)
	defer cancel()
	matching := map[string]bool{}
	for event := range watchAll(ctx, e.client.SocialwebV1alpha1().Infras(), &v1alpha1.Infra{}) {
		o, ok := event.Object.(*v1alpha1.Infra)
		if !ok {
			b.Fatalf("watch event contains %v, want an Infra", event.Object)
		}
		if matching[o.Name] = condition(o); !matching[o.Name] {
			delete(matching, o.Name)
		}
		if len(matching) == size {
			return
		}
	}
	b.Fatalf("timed out when %d objects satisfied the condition, want %d", len(matching), size)
}

// spent returns three request counts:
//   - api counts the API requests that the server has answered, excluding watches.
//   - pds counts all requests that the server has sent to the PDS.
//   - puts counts only the server's putRecord calls.
func (e *env) spent(b *testing.B) (api, pds, puts float64) {
	b.Helper()
	text, err := e.client.SocialwebV1alpha1().RESTClient().Get().AbsPath("/metrics").Do(b.Context()).Raw()
	if err != nil {
		b.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		sample, value, ok := strings.Cut(strings.TrimSpace(line), "} ")
		n, err := strconv.ParseFloat(value, 64)
		if !ok || err != nil {
			continue
		}
		switch {
		case strings.HasPrefix(sample, "apiserver_request_total{") && strings.Contains(sample, `group="`+v1alpha1.GroupName+`"`) && !strings.Contains(sample, `verb="WATCH"`):
			api += n
		case strings.Contains(sample, "pds_request_duration_seconds_count{") && !strings.Contains(sample, `method="com.atproto.sync.getLatestCommit"`):
			pds += n
			if strings.Contains(sample, `method="com.atproto.repo.putRecord"`) {
				puts += n
			}
		}
	}
	if api == 0 {
		b.Fatal("apiserver_request_total is 0, want at least one request")
	}
	return api, pds, puts
}
