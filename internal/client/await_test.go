package client

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// MovingPair returns a contract whose old guest is Active and whose new guest is Standby.
func MovingPair() *GuestPair {
	infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "shop"}}
	infra.Spec.Contracts = []v1alpha1.Contract{{Name: "db", State: v1alpha1.ContractRequested, Data: &v1alpha1.ContractData{Paths: []string{"/srv"}}}}
	guest := func(role v1alpha1.DataRole, generation int64) *v1alpha1.ComputeContract {
		return &v1alpha1.ComputeContract{
			Spec:   v1alpha1.ComputeContractSpec{Data: infra.Spec.Contracts[0].Data, DataRole: role},
			Status: v1alpha1.ComputeContractStatus{Phase: v1alpha1.ComputeHeld, HeldAt: &metav1.Time{}, Data: &v1alpha1.GuestDataStatus{Generation: generation}},
		}
	}
	p := &GuestPair{DeclaredGuest: DeclaredGuest{view.AsDeployment(infra), "db"}, Spec: &infra.Spec.Contracts[0]}
	p.Current, p.Next = guest(v1alpha1.DataActive, 1), guest(v1alpha1.DataStandby, 0)
	p.Next.UID, p.Next.Status.Phase, p.Next.Status.HeldAt = "next", v1alpha1.ComputeRequesting, nil
	p.Next.Status.Winner, p.Next.Status.Receipt = "did:plc:host", &v1alpha1.ContractReceipt{}
	return p
}

func Failing(kind, reason string) []metav1.Condition {
	return []metav1.Condition{{Type: kind, Status: metav1.ConditionFalse, Reason: reason, Message: "the remedy"}}
}

// serve returns a client whose server refuses watches, and answers the reads of an Infra with some versions in turn.
// A nil version stands for an outage. The last version stays.
func serve(t *testing.T, versions ...*Deployment) *Client {
	t.Helper()
	var reads atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("watch") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		d := versions[min(int(reads.Add(1)), len(versions))-1]
		if d == nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(w).Encode(ManifestOf(d)))
	}))
	t.Cleanup(server.Close)
	c, err := New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	return c
}

func version(generation, observed int64, verdict v1alpha1.Verdict, cause string) *Deployment {
	d := MovingPair().Deployment
	d.Meta.Generation, d.Status.ObservedGeneration = generation, observed
	d.Status.Contracts = []v1alpha1.ContractStatus{{Name: "db", Phase: v1alpha1.ContractPhaseDeployed}}
	d.Status.States = []v1alpha1.GuestStatus{{Contract: "db", Verdict: verdict, Cause: cause, Message: cause + " of generation " + strconv.FormatInt(observed, 10)}}
	return d
}

func TestWaitIgnoresTheVerdictsOnEarlierGenerations(t *testing.T) {
	t.Parallel()
	reached, failed := v1alpha1.VerdictReached, v1alpha1.VerdictFailed
	c := serve(t, nil, nil, version(1, 1, reached, ""), version(2, 1, failed, v1alpha1.ReasonFailed), version(2, 2, failed, v1alpha1.ReasonUserDataFailed))
	var reported []string
	o := &DataOptions{Report: func(p Progress) { reported = append(reported, p.Obstacle) }}
	_, err := c.AwaitEntry(t.Context(), DeclaredGuest{version(2, 1, reached, ""), "db"}, o, UntilReady)
	require.EqualError(t, err, "UserDataFailed of generation 2")
	assert.Contains(t, reported, "the API server is unavailable")
}

func TestOnlyALastingWaitAdvisesCheckingTheController(t *testing.T) {
	t.Parallel()
	d := version(1, 1, v1alpha1.VerdictWaiting, "NotObserved")
	ctx, cancel := context.WithTimeout(t.Context(), ContractPollInterval)
	defer cancel()
	o := &DataOptions{Report: func(p Progress) { assert.Equal(t, "NotObserved of generation 1", p.Obstacle) }}
	_, err := serve(t, d).AwaitEntry(ctx, DeclaredGuest{d, "db"}, o, UntilReady)
	require.ErrorContains(t, err, "timed out: NotObserved of generation 1; check that infra-controller runs")
}

func ManifestOf(d *Deployment) any {
	obj := d.Object.DeepCopyObject()
	obj.GetObjectKind().SetGroupVersionKind(v1alpha1.SchemeGroupVersion.WithKind(d.Kind.Name))
	return obj
}

func TestMoveThatWaitsForThePDSIsNotUnderWay(t *testing.T) {
	p := MovingPair()
	p.Next.Status.Conditions = Failing(v1alpha1.ConditionRecordsWritable, v1alpha1.ReasonRepoUnavailable)
	require.True(t, p.MoveUnderWay(), "the new guest exists")
	p.Next.Status.Receipt = nil
	require.False(t, p.MoveUnderWay())
	p.Next.Status.Conditions = nil
	require.True(t, p.MoveUnderWay())
}

// The rate limiter refuses every request of a poll. The poll must end with its timeout.
func TestThrottledPollTimesOut(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"kind":"Infra","apiVersion":"socialweb.computer/v1alpha1","metadata":{"name":"web","uid":"1"}}`)
	}))
	t.Cleanup(server.Close)
	c, err := New(&rest.Config{Host: server.URL, QPS: 0.0001, Burst: 1})
	require.NoError(t, err)
	d, err := c.Deployment(t.Context(), Target{Kind: Infras, Name: "web"})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err = c.AwaitEntry(ctx, DeclaredGuest{Deployment: d}, Quiet(), UntilReady)
	require.ErrorContains(t, err, "timed out")
}

func TestWhatEachCommandAccepts(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change                   func(*Deployment, *v1alpha1.GuestStatus)
		ready, serving, replaced bool
	}{
		"running":             {func(*Deployment, *v1alpha1.GuestStatus) {}, true, true, true},
		"only in the record":  {func(d *Deployment, _ *v1alpha1.GuestStatus) { d.Status.Requests = nil }, false, false, false},
		"with long user data": {func(_ *Deployment, g *v1alpha1.GuestStatus) { g.Step = v1alpha1.StepConfiguring }, false, false, true},
		"powered off": {func(_ *Deployment, g *v1alpha1.GuestStatus) {
			g.State, g.Verdict, g.Cause = v1alpha1.GuestStopped, v1alpha1.VerdictFailed, v1alpha1.ReasonPoweredOff
		}, false, true, true},
		"outdated": {func(_ *Deployment, g *v1alpha1.GuestStatus) { g.Verdict, g.Outdated = v1alpha1.VerdictWaiting, true }, false, true, false},
	} {
		d := version(1, 1, v1alpha1.VerdictReached, "")
		d.Status.Requests = []v1alpha1.ContractRequest{{Contract: "db", UID: "1"}}
		tt.change(d, &d.Status.States[0])
		var got []bool
		for _, check := range []Check{UntilReady, UntilServing, UntilReplaced} {
			p, err := Requested(check)(t.Context(), &Entry{DeclaredGuest{d, "db"}, d.EntryOf("db")})
			require.NoError(t, err)
			got = append(got, p.Ready)
		}
		assert.Equal(t, []bool{tt.ready, tt.serving, tt.replaced}, got, name)
	}
}
