package decision

import (
	"errors"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

var now = time.Unix(1e9, 0).UTC()

// The observed helper builds the state of a deployment that has generation 2 and the plan
// fingerprint "new". It applies the given changes to that state and returns the result.
func observed(change ...func(*Observed)) *Observed {
	o := &Observed{
		Deployment: &v1alpha1.ManagedDeployment{ObjectMeta: metav1.ObjectMeta{Name: "web", Generation: 2, Finalizers: []string{v1alpha1.FinalizerGuests}}},
		Host:       "here", OwnDisk: true, Fingerprint: "new", Seen: &provider.Observed{}, Now: now, Since: now,
	}
	o.Deployment.Status.Phase = v1alpha1.DeploymentPending
	for _, f := range change {
		f(o)
	}
	return o
}

// The ledger helper returns a function that edits the observed state. After the edit, the state
// shows that the provider has applied the given plan.
func ledger(generation int64, fingerprint string, guests ...provider.Guest) func(*Observed) {
	return func(o *Observed) {
		o.Deployment.Status.FencingToken = 1
		o.Seen = &provider.Observed{Ledger: &provider.Ledger{Token: 1, Generation: generation, Fingerprint: fingerprint, Applied: true}, Guests: guests}
	}
}

func guest(phase v1alpha1.GuestPhase, change ...func(*provider.Guest)) provider.Guest {
	g := provider.Guest{GuestStatus: v1alpha1.GuestStatus{Name: "web-main-0", Phase: phase}}
	for _, f := range change {
		f(&g)
	}
	return g
}

func down(after time.Duration) func(*provider.Guest) {
	return func(g *provider.Guest) { g.Down, g.NotBefore = true, now.Add(after) }
}

func was(phase v1alpha1.DeploymentPhase, generation int64) func(*Observed) {
	return func(o *Observed) {
		o.Deployment.Status.Phase, o.Deployment.Status.ObservedGeneration = phase, generation
	}
}

func deleting(o *Observed)  { o.Deployment.DeletionTimestamp = &metav1.Time{Time: now} }
func elsewhere(o *Observed) { o.Deployment.Status.Host = "there" }
func paused(o *Observed)    { o.Deployment.Spec.Paused = true }
func unapplied(o *Observed) { o.Seen.Ledger.Applied = false }
func lost(g *provider.Guest) {
	g.DiskLost = true
}

func TestDecide(t *testing.T) {
	running, ended := guest(v1alpha1.GuestRunning), guest(v1alpha1.GuestEnded)
	failed := func(err error, until time.Duration) func(*Observed) {
		return func(o *Observed) { o.Failed, o.NotBefore = err, now.Add(until) }
	}
	refused := provider.Refuse(provider.CodeImageUnknown, nil)
	for _, c := range []struct {
		name       string
		is         *Observed
		do         Verb
		phase      v1alpha1.DeploymentPhase
		generation int64 // generation is the expected observedGeneration.
		code       string
		at         time.Duration
	}{
		{name: "new", is: observed(), do: Apply, phase: v1alpha1.DeploymentProvisioning},
		{name: "starting", is: observed(ledger(2, "new", guest(v1alpha1.GuestStarting))), do: Wait, phase: v1alpha1.DeploymentProvisioning, generation: 2},
		{name: "running", is: observed(ledger(2, "new", running)), do: Wait, phase: v1alpha1.DeploymentReady, generation: 2},
		{name: "a change that does not affect the guests", is: observed(ledger(1, "new", running)), do: Wait, phase: v1alpha1.DeploymentReady, generation: 2},
		{name: "a change", is: observed(ledger(1, "old", running), was(v1alpha1.DeploymentReady, 1)), do: Apply, phase: v1alpha1.DeploymentReady, generation: 1},
		{name: "a restored store", is: observed(ledger(7, "old", running), was(v1alpha1.DeploymentReady, 1)), do: Wait, phase: v1alpha1.DeploymentReady, generation: 1, code: provider.CodeLedgerAhead},
		{name: "restored, and edited up to the ledger's generation", is: observed(ledger(2, "old", running)), do: Wait, phase: v1alpha1.DeploymentReady, code: provider.CodeLedgerAhead},
		{name: "restored, and edited past the ledger's generation", is: observed(ledger(1, "old", running), func(o *Observed) { o.Seen.Ledger.Token = 5 }), do: Wait, phase: v1alpha1.DeploymentReady, code: provider.CodeLedgerAhead},
		{name: "restored, with a lost disk", is: observed(ledger(7, "old", guest(v1alpha1.GuestLost, lost)), was(v1alpha1.DeploymentReady, 1)), do: Wait, phase: v1alpha1.DeploymentDegraded, generation: 1, code: provider.CodeLedgerAhead},
		{name: "restored after the guests were deleted", is: observed(was(v1alpha1.DeploymentReady, 2), func(o *Observed) { o.Seen.Ledger = &provider.Ledger{Token: 5, Deleting: true, Deleted: true} }), do: Wait, phase: v1alpha1.DeploymentFailed, generation: 2, code: provider.CodeIdentityUsed},
		{name: "a rebuild without a ledger", is: observed(func(o *Observed) {
			o.Refused, o.Deployment.Annotations = refused, map[string]string{v1alpha1.AnnotationRebuild: "true"}
		}), do: Wait, phase: v1alpha1.DeploymentPending, code: provider.CodeLedgerMissing},
		{name: "half applied", is: observed(ledger(2, "new", running), func(o *Observed) { o.Seen.Ledger.Applied = false }), do: Apply, phase: v1alpha1.DeploymentReady},
		{name: "paused", is: observed(paused), do: Wait, phase: v1alpha1.DeploymentPending},
		{name: "stopped", is: observed(ledger(2, "new", guest(v1alpha1.GuestLost, down(0))), was(v1alpha1.DeploymentReady, 2)), do: Apply, phase: v1alpha1.DeploymentDegraded, generation: 2},
		{name: "stopped, in backoff", is: observed(ledger(2, "new", guest(v1alpha1.GuestLost, down(time.Minute))), was(v1alpha1.DeploymentReady, 2)), do: Wait, phase: v1alpha1.DeploymentDegraded, generation: 2, at: time.Minute},
		{name: "stopped, paused", is: observed(ledger(2, "new", guest(v1alpha1.GuestLost, down(0))), was(v1alpha1.DeploymentReady, 2), paused), do: Wait, phase: v1alpha1.DeploymentDegraded, generation: 2},
		{name: "ended", is: observed(ledger(2, "new", ended)), do: Wait, phase: v1alpha1.DeploymentEnded, generation: 2},
		{name: "one of two ended", is: observed(ledger(2, "new", ended, running)), do: Wait, phase: v1alpha1.DeploymentReady, generation: 2},
		{name: "disk lost", is: observed(ledger(2, "new", guest(v1alpha1.GuestLost, lost)), was(v1alpha1.DeploymentReady, 2)), do: Wait, phase: v1alpha1.DeploymentFailed, generation: 2, code: provider.CodeDiskLost},
		{name: "one disk of two lost", is: observed(ledger(2, "new", guest(v1alpha1.GuestLost, lost), running), was(v1alpha1.DeploymentReady, 2)), do: Wait, phase: v1alpha1.DeploymentDegraded, generation: 2, code: provider.CodeDiskLost},
		{name: "ledger missing", is: observed(was(v1alpha1.DeploymentReady, 2), func(o *Observed) {
			o.Deployment.Status.Guests = []v1alpha1.GuestStatus{running.GuestStatus}
		}), do: Wait, phase: v1alpha1.DeploymentDegraded, generation: 2, code: provider.CodeLedgerMissing},
		{name: "identity used", is: observed(func(o *Observed) { o.Seen.Ledger = &provider.Ledger{Deleting: true} }), do: Wait, phase: v1alpha1.DeploymentFailed, code: provider.CodeIdentityUsed},
		{name: "no such image", is: observed(func(o *Observed) { o.Refused = refused }), do: Wait, phase: v1alpha1.DeploymentFailed, code: provider.CodeImageUnknown},
		{name: "no such image any more", is: observed(ledger(1, "old", running), was(v1alpha1.DeploymentReady, 1), func(o *Observed) { o.Refused = refused }), do: Wait, phase: v1alpha1.DeploymentReady, generation: 1, code: provider.CodeImageUnknown},
		{name: "failed", is: observed(failed(errors.New("x"), time.Second)), do: Wait, phase: v1alpha1.DeploymentProvisioning, code: provider.CodeFailed, at: time.Second},
		{name: "refused before the first start", is: observed(failed(refused, time.Minute), ledger(2, "new", guest(v1alpha1.GuestStarting, down(0))), unapplied), do: Wait, phase: v1alpha1.DeploymentFailed, code: provider.CodeImageUnknown, at: time.Minute},
		{name: "refused after one of two has started", is: observed(failed(refused, time.Minute), ledger(2, "new", guest(v1alpha1.GuestStarting), guest(v1alpha1.GuestStarting, down(0))), unapplied), do: Wait, phase: v1alpha1.DeploymentProvisioning, code: provider.CodeImageUnknown, at: time.Minute},
		{name: "refused for a guest that has run", is: observed(failed(refused, time.Minute), ledger(2, "new", guest(v1alpha1.GuestLost, down(0), func(g *provider.Guest) { g.SSHHostKeys = []string{"k"} })), unapplied), do: Wait, phase: v1alpha1.DeploymentProvisioning, code: provider.CodeImageUnknown, at: time.Minute},
		{name: "failed before", is: observed(failed(errors.New("x"), 0)), do: Apply, phase: v1alpha1.DeploymentProvisioning, code: provider.CodeFailed},
		{name: "failed, but applied", is: observed(failed(errors.New("x"), time.Second), ledger(2, "new", running)), do: Wait, phase: v1alpha1.DeploymentReady, generation: 2},
		{name: "deleted", is: observed(deleting, ledger(2, "new", running), was(v1alpha1.DeploymentReady, 2)), do: Delete, phase: v1alpha1.DeploymentReady, generation: 2},
		{name: "deleted at once", is: observed(deleting), do: Delete, phase: v1alpha1.DeploymentPending},
		{name: "deleted, paused", is: observed(deleting, paused), do: Delete, phase: v1alpha1.DeploymentPending},
		{name: "half deleted", is: observed(deleting, func(o *Observed) { o.Seen.Ledger = &provider.Ledger{Deleting: true} }), do: Delete, phase: v1alpha1.DeploymentPending},
		{name: "nothing left", is: observed(deleting, func(o *Observed) { o.Seen.Ledger = &provider.Ledger{Deleting: true, Deleted: true} }), do: RemoveFinalizer, phase: v1alpha1.DeploymentPending},
		{name: "deleted, and another deployment has its identity", is: observed(deleting, failed(provider.Refuse(provider.CodeIdentityTaken, nil), time.Minute)), do: RemoveFinalizer, phase: v1alpha1.DeploymentPending, code: provider.CodeIdentityTaken},
		{name: "a guest that stops at once", is: observed(ledger(2, "new", guest(v1alpha1.GuestLost, down(time.Minute), func(g *provider.Guest) { g.Reason = provider.CodeStopsAtOnce }))), do: Wait, phase: v1alpha1.DeploymentProvisioning, generation: 2, at: time.Minute, code: provider.CodeStopsAtOnce},
		{name: "somebody else's finalizer", is: observed(deleting, func(o *Observed) { o.Deployment.Finalizers = []string{"a/b"} }), do: Wait, phase: v1alpha1.DeploymentPending},
		{name: "lost host", is: observed(elsewhere, was(v1alpha1.DeploymentReady, 1), func(o *Observed) { o.Since = now.Add(-hostTimeout) }), do: Wait, phase: v1alpha1.DeploymentReady, generation: 1, code: provider.CodeHostLost},
		{name: "lost host, deleted", is: observed(elsewhere, deleting, func(o *Observed) { o.Since = now.Add(-hostTimeout) }), do: Wait, phase: v1alpha1.DeploymentPending, code: provider.CodeHostLost},
		{name: "slow host", is: observed(elsewhere, was(v1alpha1.DeploymentReady, 1)), do: Wait, phase: v1alpha1.DeploymentReady, generation: 1, at: hostTimeout},
		{name: "on another host", is: observed(elsewhere, was(v1alpha1.DeploymentReady, 2)), do: Wait, phase: v1alpha1.DeploymentReady, generation: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := c.is.Deployment.DeepCopy()
			got := Decide(c.is)
			s := got.Status
			if got.Do != c.do || s.Phase != c.phase || s.ObservedGeneration != c.generation || s.DiagnosticCode != c.code {
				t.Errorf("got %s, phase %s, generation %d, code %q; want %s, %s, %d, %q", got.Do, s.Phase, s.ObservedGeneration, s.DiagnosticCode, c.do, c.phase, c.generation, c.code)
			}
			if want := c.at; (want == 0) != got.RequeueAt.IsZero() || want != 0 && !got.RequeueAt.Equal(now.Add(want)) {
				t.Errorf("requeued at %s, want a delay of %s", got.RequeueAt, want)
			}
			if got.Do == Apply && (s.Host != "here" || s.PlanFingerprint != "new") {
				t.Errorf("status = %+v, want the intent (host and plan fingerprint)", s)
			}
			if ready := meta.IsStatusConditionTrue(s.Conditions, v1alpha1.ConditionReady); ready != ((c.phase == v1alpha1.DeploymentReady || c.phase == v1alpha1.DeploymentEnded) && c.generation == 2 && c.code == "" && c.do == Wait && s.Host != "there") {
				t.Errorf("the Ready condition does not match the status: %+v", s.Conditions)
			}
			if !metaEqual(before, c.is.Deployment) {
				t.Error("Decide modified its input")
			}
			// After the status is written, a second decision changes nothing.
			c.is.Deployment.Status = s
			if again := Decide(c.is); again.Changed || again.Do != got.Do {
				t.Errorf("second decision: %s with status %+v, want the same action and status %+v", again.Do, again.Status, s)
			}
		})
	}
}

func metaEqual(a, b *v1alpha1.ManagedDeployment) bool {
	return a.Status.Phase == b.Status.Phase && len(a.Status.Conditions) == len(b.Status.Conditions)
}

func TestEveryCodeHasARemedy(t *testing.T) {
	for _, code := range []string{
		provider.CodeFailed, provider.CodeIdentityUsed, provider.CodeIdentityTaken, provider.CodeDiskLost, provider.CodeHostLost, provider.CodeImageUnknown,
		provider.CodeRegionUnknown, provider.CodeSecretsUnsupported, provider.CodeSecretUnknown, provider.CodeTenantRefused, provider.CodeNoRoom, provider.CodeStopsAtOnce, provider.CodeSandboxUnavailable,
	} {
		if remedies[code] == "" {
			t.Errorf("%s has no remedy", code)
		}
	}
}
