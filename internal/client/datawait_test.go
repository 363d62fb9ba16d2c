package client

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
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

// A move meets one problem at a time. The move must count as blocked only if the user must act.
func TestObstaclesOfAMove(t *testing.T) {
	backedUp := func(reason string) []metav1.Condition { return Failing(v1alpha1.ConditionBackedUp, reason) }
	for name, c := range map[string]struct {
		change  func(*GuestPair)
		blocked string
	}{
		"no problem": {func(p *GuestPair) {
			p.Next.Status.Conditions = Failing(v1alpha1.ConditionRestored, v1alpha1.ReasonStandby)
		}, ""},
		"no space": {func(p *GuestPair) {
			p.Next.Status.Conditions = Failing(v1alpha1.ConditionRestored, v1alpha1.ReasonNoSpace)
		}, "the remedy"},
		"no host": {func(p *GuestPair) {
			p.Next.Status = v1alpha1.ComputeContractStatus{Phase: v1alpha1.ComputeFailed, Message: "no bid"}
		}, "no bid"},
		"hook fails": {func(p *GuestPair) { p.Current.Status.Conditions = backedUp(v1alpha1.ReasonHookFailed) }, "the remedy"},
		"overdue":    {func(p *GuestPair) { p.Current.Status.Conditions = backedUp(v1alpha1.ReasonOverdue) }, ""},
		"retry in progress": {func(p *GuestPair) {
			p.Current.Status.Conditions, p.Current.Status.Data.Progress = backedUp(v1alpha1.ReasonHookFailed), &v1alpha1.DataProgress{}
		}, ""},
		"rollback of a deleted directory": {func(p *GuestPair) {
			p.Current.Status.Conditions, p.Current.Status.Data.PendingFrom = backedUp(v1alpha1.ReasonPathMissing), "aaaaaaaa"
		}, ""},
		"unreachable": {func(p *GuestPair) { p.Current.Status.Conditions = Failing(v1alpha1.ConditionGuestReachable, "") }, "stage shop db --skip-backup"},
		"aborted": {func(p *GuestPair) {
			p.Next, p.Deployment.Status.States = nil, []v1alpha1.GuestStatus{{Contract: "db", Move: &v1alpha1.MoveStatus{Blocked: true, Message: "the remedy"}}}
		}, "the remedy"},
		"not a host": {func(p *GuestPair) {
			p.Next.Spec.BidderDIDs, p.Next.Status = []string{"did:plc:host"}, v1alpha1.ComputeContractStatus{Conditions: Failing(v1alpha1.ConditionBidderFound, v1alpha1.ReasonNoBid)}
			p.Next.Status.Conditions[0].Message, p.Next.Status.Attempt = "did:plc:host: it has no offering", &v1alpha1.ContractAttempt{NoOffering: true}
		}, "no offering"},
		"not agreed": {func(p *GuestPair) {
			p.Next, p.Deployment.Status.Conditions = nil, Failing(v1alpha1.ConditionSecretsAgreed, v1alpha1.ReasonRecordChanged)
		}, "the remedy"},
	} {
		p := MovingPair()
		c.change(p)
		progress, err := ReplacementOf(p, func(*v1alpha1.ComputeContract) bool { return false })
		require.NoError(t, err, name)
		assert.False(t, progress.Ready, name)
		assert.Equal(t, c.blocked != "", progress.Blocked, name)
		assert.Contains(t, progress.Obstacle, c.blocked, name)
	}
}

// The server fails the first request, and the operation is blocked afterwards. The wait must
// survive the outage, and must then fail with the obstacle.
func TestFollowFailsAtALastingObstacle(t *testing.T) {
	p := MovingPair()
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(w).Encode(ManifestOf(p.Deployment)))
	}))
	defer server.Close()
	c, err := New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	c.blockedTimeout = 10 * time.Millisecond
	var reported []string
	o := &DataOptions{Contracts: c, Report: func(p Progress) { reported = append(reported, p.Obstacle) }}
	_, err = c.FollowGuest(t.Context(), p.DeclaredGuest, o, func(*GuestPair) (Progress, error) { return Blocked("the remedy"), nil })
	require.EqualError(t, err, "the remedy")
	assert.Equal(t, "the API server is unavailable", reported[0])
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
	_, err = c.FollowGuest(ctx, DeclaredGuest{Deployment: d}, &DataOptions{Contracts: c}, nil)
	require.ErrorContains(t, err, "timed out")
}

// A guest that has rebooted never passes its check, so the check stays pending.
func TestAbortStopsWaitingForAPendingCheck(t *testing.T) {
	cc := MovingPair().Current
	cc.Spec.Checks = []v1alpha1.Check{{TCPSocket: &v1alpha1.TCPSocketCheck{Port: 80}}}
	progress := ResumeOf(cc)
	require.True(t, progress.Blocked)
	require.Contains(t, progress.Obstacle, "does not run again")
}
