package kubectlinfra

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// states returns the states of an Infra's contracts, in order.
func states(o *v1alpha1.Infra) string {
	var out []string
	for _, c := range o.Spec.Contracts {
		out = append(out, c.Name+"="+string(c.State))
	}
	return strings.Join(out, " ")
}

func testStateCommands(t *testing.T, p plugin) {
	list := contracts("a", "b", "c")
	list[1].Policy = "cheapest"
	p.create(t, "move", list...)
	for _, c := range []struct{ args, out, states string }{
		{"request move b a", "infra.socialweb.computer/move contract/b requested\ninfra.socialweb.computer/move contract/a requested\n", "a=Requested b=Requested c=Staged"},
		{"request move b", "infra.socialweb.computer/move contract/b requested (no change)\n", "a=Requested b=Requested c=Staged"},
		{"release infra/move b", "infra.socialweb.computer/move contract/b released\n", "a=Requested b=Released c=Staged"},
		{"stage move --all", "infra.socialweb.computer/move contract/a staged\ninfra.socialweb.computer/move contract/b staged\n" +
			"infra.socialweb.computer/move contract/c staged (no change)\n", "a=Staged b=Staged c=Staged"},
	} {
		if out := p.run(t, strings.Fields(c.args)...); out != c.out {
			t.Errorf("%s: %s", c.args, cmp.Diff(c.out, out))
		}
		o := p.get(t, "move")
		if got := states(o); got != c.states || o.Spec.Contracts[1].Policy != "cheapest" {
			t.Errorf("%s: got %s with the policy %q, want %s with the policy cheapest", c.args, got, o.Spec.Contracts[1].Policy, c.states)
		}
	}
	e := &v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: "move"}, Spec: v1alpha1.EphemeralInfraSpec{InfraSpec: v1alpha1.InfraSpec{Contracts: contracts("x")}}}
	api := p.Client.SocialwebV1alpha1().EphemeralInfras()
	if _, err := api.Create(t.Context(), e, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"request", "einf/move", "x"}, {"request", "EphemeralInfras.socialweb.computer/move", "x"}, {"request", "--ephemeral", "move", "--all"}} {
		if out := p.run(t, args...); !strings.HasPrefix(out, "ephemeralinfra.socialweb.computer/move contract/x requested") {
			t.Errorf("%v: output = %q, want contract x of the EphemeralInfra", args, out)
		}
	}
}

// A request of a contract that has ended must change nothing, until the controller has staged the contract.
func testRequestOfAnEndedContract(t *testing.T, p plugin) {
	p.create(t, "ended", contracts("a", "b")...)
	p.run(t, "release", "ended/a")
	report := func(phase v1alpha1.ContractPhase) {
		p.observe(t, "ended", func(s *v1alpha1.InfraStatus) { s.Contracts = []v1alpha1.ContractStatus{{Name: "a", Phase: phase}} })
	}
	for phase, selection := range map[v1alpha1.ContractPhase]string{v1alpha1.ContractPhaseReleased: "a", v1alpha1.ContractPhaseFailed: "--all"} {
		report(phase)
		r := p.do(t.Context(), "request", "ended", selection)
		require.Equal(t, 1, r.code)
		require.Regexp(t, "nothing was requested: .* is "+string(phase)+".*kubectl infra undelete .*kubectl infra stage ", r.err)
		require.Equal(t, "a=Released b=Staged", states(p.get(t, "ended")))
	}

	p.run(t, "stage", "ended/a", "--wait=false")
	c, err := client.New(p.Config)
	require.NoError(t, err)
	unseen := view.AsDeployment(p.get(t, "ended"))
	brief, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	require.ErrorContains(t, provision.CheckRequestable(brief, c, unseen, []string{"a"}), "is not Staged yet")
	report(v1alpha1.ContractPhaseStaged)
	require.NoError(t, provision.CheckRequestable(t.Context(), c, unseen, []string{"a"}))
}

// afterRead is a RoundTripper that records the HTTP method of every request. It calls do() just
// before the first PATCH, so that a test can change the object after the command has read it.
type afterRead struct {
	http.RoundTripper
	once sync.Once
	do   func()
	sent []string
}

func (a *afterRead) RoundTrip(r *http.Request) (*http.Response, error) {
	a.sent = append(a.sent, r.Method)
	if r.Method == http.MethodPatch {
		a.once.Do(a.do)
	}
	return a.RoundTripper.RoundTrip(r)
}

// In this test, another client changes the Infra between the command's GET and PATCH requests. The
// command must retry, and must preserve the other client's change.
func testConflictRetry(t *testing.T, p plugin) {
	p.create(t, "contested", contracts("a", "b")...)
	between := &afterRead{do: func() {
		p.change(t, "contested", func(o *v1alpha1.Infra) { o.Spec.Contracts = append(o.Spec.Contracts[1:], contracts("c")...) })
	}}
	config := rest.CopyConfig(p.Config)
	config.Wrap(func(rt http.RoundTripper) http.RoundTripper { between.RoundTripper = rt; return between })
	api, err := typed.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	m := &contractCommand{verb: verb{name: "request", fields: provision.SetState(v1alpha1.ContractRequested)}, all: true, dryRun: "none", Streams: Streams{Out: &out, Err: &out}}
	if err := m.run(t.Context(), nil, &client.Client{API: api}, client.Target{Kind: client.Infras, Name: "contested"}, nil); err != nil {
		t.Fatal(err)
	}
	// Each attempt is one GET and one PATCH. The test's conflict causes a second attempt, and the
	// server's own status updates can cause more.
	tries := len(between.sent) / 2
	if got, sent := states(p.get(t, "contested")), strings.Join(between.sent, " "); got != "b=Requested c=Requested" || tries < 2 || sent != strings.TrimSpace(strings.Repeat("GET PATCH ", tries)) {
		t.Errorf("got %s after the requests %s, want b and c Requested after a retry\n%s", got, sent, &out)
	}
}

func testDryRunAndOutput(t *testing.T, p plugin) {
	p.create(t, "printed", contracts("a")...)
	for _, mode := range []string{"client", "server"} {
		out := p.run(t, "request", "printed", "a", "-o", "yaml", "--dry-run", mode)
		var o v1alpha1.Infra
		if err := yaml.Unmarshal([]byte(out), &o); err != nil || o.Kind != "Infra" || states(&o) != "a=Requested" {
			t.Errorf("--dry-run=%s: want an Infra with a=Requested (error: %v)\n%s", mode, err, out)
		}
	}
	if out := p.run(t, "request", "printed", "a", "--dry-run", "server"); out != "infra.socialweb.computer/printed contract/a requested (server dry run)\n" {
		t.Error(out)
	}
	if got := states(p.get(t, "printed")); got != "a=Staged" {
		t.Errorf("after dry runs: states = %s, want a=Staged", got)
	}
	if out := p.run(t, "request", "printed", "a", "-o", "name"); out != "infra.socialweb.computer/printed\n" {
		t.Error(out)
	}
	var o v1alpha1.Infra
	if err := json.Unmarshal([]byte(p.run(t, "release", "printed", "a", "-o", "json")), &o); err != nil || states(&o) != "a=Released" || o.APIVersion != "socialweb.computer/v1alpha1" {
		t.Errorf("-o json: error = %v, object = %+v, want a=Released and an apiVersion", err, o)
	}
	managed := func(m metav1.ManagedFieldsEntry) bool { return m.Manager == "kubectl-infra" }
	if m := p.get(t, "printed").ManagedFields; !slices.ContainsFunc(m, managed) {
		t.Errorf("field managers = %v, want kubectl-infra", m)
	}
}

// testRefusals checks that errors have kubectl's format and exit code.
func testRefusals(t *testing.T, p plugin) {
	p.create(t, "refusals", contracts("front", "back")...)
	p.create(t, "empty")
	const help = "\nSee 'kubectl infra request -h' for help and examples"
	for _, c := range []struct {
		want string
		args []string
	}{
		{`Error from server (NotFound): infras.socialweb.computer "none" not found`, []string{"request", "none", "a"}},
		{`Error from server (NotFound): ephemeralinfras.socialweb.computer "none" not found`, []string{"tree", "einf/none"}},
		{`error: infra refusals has no contract "db", "web": its contracts are front, back; to change several deployments, run the command once for each`,
			[]string{"release", "refusals", "front", "db", "web"}},
		{`error: infra empty declares no contract`, []string{"stage", "empty", "--all"}},
		{`error: required deployment not specified` + help, []string{"request"}},
		{`error: required contract not specified: use --all, or some of front, back` + help, []string{"request", "refusals"}},
		{`error: contracts cannot be named when --all is set` + help, []string{"request", "refusals", "front", "--all"}},
		{`error: unsupported resource type "cc": must be one of infra, ephemeralinfra`, []string{"record", "cc/web"}},
		{`error: "pods" is neither a deployment nor a supported resource type: to see the names of your guests, run kubectl infra list`, []string{"record", "pods/web"}},
		{`error: arguments in resource/name form must have a single resource and name: "infra/"`, []string{"record", "infra/"}},
		{"error: unknown flag: --al\nSee 'kubectl infra stage --help' for usage.", []string{"stage", "refusals", "--al"}},
		{`error: unknown command "trees" for "kubectl infra"; similar commands: tree` + "\nSee 'kubectl infra -h' for help and examples", []string{"trees"}},
		{`error: unknown command "frobnicate" for "kubectl infra"` + "\nSee 'kubectl infra -h' for help and examples", []string{"frobnicate", "web"}},
		{`error: context "none" does not exist`, []string{"tree", "refusals", "--context", "none"}},
		{`error: unrecognized condition: "phase=Up": the phases are Staged, Deploying, Deployed, Releasing, Released, Degraded, Ending, Deleting`, []string{"wait", "refusals", "--for", "phase=Up"}},
		{`error: unrecognized condition: "Deployed": must be phase=PHASE, contract/CONTRACT=PHASE or delete`, []string{"wait", "refusals", "--for", "Deployed"}},
		{`error: infra refusals has no contract "db": its contracts are front, back`, []string{"wait", "refusals", "--for", "contract/db=Deployed"}},
	} {
		p.fails(t, 1, c.want, c.args...)
	}
	refused := p.do(t.Context(), "tree", "refusals", "--server", "https://127.0.0.1:1")
	if want := "The connection to the server 127.0.0.1:1 was refused: the service is not running, or the kubeconfig has the wrong address.\n" + startAdvice + "\n"; refused.code != 1 || refused.err != want {
		t.Errorf("without a server: got %+v, want exit code 1 and %q", refused, want)
	}
	if r := p.do(t.Context(), "request", "refusals", "front", "--as", "nobody"); r.code != 1 || !strings.HasPrefix(r.err, "Error from server (Forbidden): ") {
		t.Errorf("without permission: got %+v, want Forbidden", r)
	}
	if got := states(p.get(t, "refusals")); got != "front=Staged back=Staged" {
		t.Errorf("after the failed commands: states = %s, want both Staged", got)
	}
}

func TestChangingAnEndedJobWarns(t *testing.T) {
	job := &v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: "batch"}}
	job.Status.Contracts = []v1alpha1.ContractStatus{{Name: "job", Phase: v1alpha1.ContractPhaseReleased}}
	job.Status.EndedAt = new(metav1.Now())
	d := view.AsDeployment(job)
	require.ErrorContains(t, provision.CheckRequestable(t.Context(), new(client.Client), d, nil), client.RerunAdvice)
	for _, name := range []string{"stage", "request"} {
		var warnings strings.Builder
		(&contractCommand{verb: verb{name: name}, Streams: Streams{Err: &warnings}}).warn(d)
		require.Contains(t, warnings.String(), "has ended, so this change has no effect", name)
	}
}
