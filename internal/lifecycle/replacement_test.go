package lifecycle

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// withReplacement is like withEntry, but adds the entry to status.replacements.
func (d *Deployment) withReplacement(s string) *Deployment {
	if s != "" {
		d.Status.Replacements = append(d.Status.Replacements, (&Deployment{}).withEntry(s).Status.Requests...)
	}
	return d
}

// requestedAs sets the vmName and the name of a ComputeContract. For comparison, the contract that
// infra() declares has the vmName "vm".
func requestedAs(cc *v1alpha1.ComputeContract, vmName, name string) *v1alpha1.ComputeContract {
	if cc != nil {
		cc.Spec.VMName, cc.Name = vmName, name
	}
	return cc
}

// summarizeReplacement is like summarize, but appends two items: the entry in status.replacements,
// and the reason of the ContractsCurrent condition. In the result, NEXT stands for the name of the
// new ComputeContract.
func summarizeReplacement(d Decision) string {
	other := "-"
	for _, r := range d.Status.Replacements {
		other = r.ComputeContract + "/" + string(r.UID)
		if r.Superseded {
			other = "!" + other
		}
	}
	reason := ""
	if c := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionContractsCurrent); c != nil {
		reason = c.Reason
	}
	return strings.NewReplacer(hashed, "NEXT", "infra-web-", "").Replace(summarize(d) + "; beside " + other + "; " + reason)
}

// TestReplacementSteps checks each step of a replacement. UID 7 is the current ComputeContract, and
// UID 8 is its replacement.
func TestReplacementSteps(t *testing.T) {
	for _, c := range []struct {
		name   string
		policy v1alpha1.ReplacePolicy
		state  v1alpha1.ContractState
		was    string // was is the vmName of ComputeContract 7.
		found  string
		other  string
		beside string
		is     string // is is the vmName of ComputeContract 8.
		want   string
	}{
		{"never", v1alpha1.ReplaceNever, requested, "old", "7:Held", "", "", "", "Deployed; Deployed; front/7; beside -; Changed"},
		{"only on failure", v1alpha1.ReplaceOnFailure, requested, "old", "7:Held", "", "", "", "Deployed; Deployed; front/7; beside -; Changed"},
		{"as it was requested", "", requested, "vm", "7:Held", "", "", "", "Deployed; Deployed; front/7; beside -; AsRequested"},
		{"changed", "", requested, "old", "7:Held", "", "", "", "Deployed; Deployed; front/7; beside NEXT/; Replacing"},
		{"changed, and it ends by itself", "", requested, "old", "7:Releasing", "", "", "", "Releasing; Releasing; front/7; beside -; Replacing"},
		{"the next one is created", "", requested, "old", "7:Held", "NEXT/", "", "", "Deployed; Deployed; front/7; Create?; beside NEXT/; Replacing"},
		{"its uid is noted", "", requested, "old", "7:Held", "NEXT/", "8:Pending", "vm", "Deployed; Deployed; front/7; beside NEXT/8; Replacing"},
		{"it is ready", "", requested, "old", "7:Held", "NEXT/8", "8:Held", "vm", "Deployed; Deployed; NEXT/8; Release; beside !front/7; AsRequested"},
		{"the replacement is released externally", "", requested, "old", "7:Held", "NEXT/8", "8:Held,R", "vm", "Deployed; Deployed; front/7; beside NEXT/8; Replacing"},
		{"the next one has failed", "", requested, "old", "7:Held", "NEXT/8", "8:Failed", "vm", "Deployed; Deployed; front/7; beside NEXT/8; ReplacementFailed"},
		{"the replacement is deleted externally", "", requested, "old", "7:Held", "NEXT/8", "", "", "Deployed; Deployed; front/7; beside -; Replacing"},
		{"changed again", "", requested, "old", "7:Held", "NEXT/8", "8:Held", "older", "Deployed; Deployed; front/7; Release; beside !NEXT/8; Replacing"},
		{"changed again before it was created", "", requested, "old", "7:Held", "NEXT/", "", "", "Deployed; Deployed; front/7; Create?; beside NEXT/; Replacing"},
		{"changed back", "", requested, "vm", "7:Held", "NEXT/8", "8:Held", "new", "Deployed; Deployed; front/7; Release; beside !NEXT/8; AsRequested"},
		{"changed back before it was created", "", requested, "vm", "7:Held", "NEXT/", "", "", "Deployed; Deployed; front/7; beside -; AsRequested"},
		{"there is no third", "", requested, "old", "7:Held", "!NEXT/8", "8:Releasing,R", "older", "Deployed; Deployed; front/7; beside !NEXT/8; Replacing"},
		{"the old guest has failed", "", requested, "old", "7:Failed", "NEXT/8", "8:Requesting", "vm", "Deploying; Requesting; NEXT/8; Delete; beside !front/7; AsRequested"},
		{"the old guest has failed before the replacement is created", "", requested, "old", "7:Failed", "NEXT/", "", "", "Deploying; Requesting; NEXT/; Create?; Delete; beside !front/7; AsRequested"},
		{"both have failed", "", requested, "old", "7:Failed", "NEXT/8", "8:Failed", "vm", "Degraded; Failed; NEXT/8; Delete; beside !front/7; AsRequested"},
		{"the old guest vanished", "", requested, "old", "", "NEXT/8", "8:Requesting", "vm", "Deploying; Requesting; NEXT/8; beside -; AsRequested"},
		{"the policy changes to Never", v1alpha1.ReplaceNever, requested, "old", "7:Held", "NEXT/8", "8:Held", "vm", "Deployed; Deployed; front/7; Release; beside !NEXT/8; Changed"},
		{"staged", "", staged, "old", "7:Held", "NEXT/8", "8:Held", "vm", "Releasing; Releasing; !front/7; Release; Release; beside !NEXT/8; AsRequested"},
		{"released", "", released, "old", "7:Held", "NEXT/8", "8:Requesting", "vm", "Deployed; Deployed; front/7; Release?; Release; beside !NEXT/8; Changed"},
		{"dropped", "", "", "old", "7:Held", "NEXT/8", "8:Requesting", "vm", "Releasing; Releasing; !front/7; Release; Release; beside !NEXT/8; AsRequested"},
	} {
		d := infra(c.state).withEntry("infra-web-front/7").withReplacement(strings.ReplaceAll(c.other, "NEXT", hashed)).withPhase("Deployed")
		if c.state != "" {
			d.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnChange
			if c.policy != "" {
				d.Spec.Contracts[0].Replace = c.policy
			}
		}
		next8 := requestedAs(contract(c.beside), c.is, hashed)
		if next8 != nil {
			next8.Status.RequestedAt = at(-time.Minute)
		}
		o := &Observed{
			Deployment: d, Now: now, Gate: Verdict{Allowed: true},
			Found:        map[string]*v1alpha1.ComputeContract{"front": requestedAs(contract(c.found), c.was, "infra-web-front")},
			Replacements: map[string]*v1alpha1.ComputeContract{"front": next8},
		}
		expect(t, c.name, summarizeReplacement(Decide(o)), c.want)
	}
}

// replacing returns a state in which the contract named "front" has two ComputeContracts. The
// outdated one has UID 7, and its replacement has UID 8. The arguments use the same notation as the
// helper function named contract.
func replacing(seven, eight string) *Observed {
	d := infra(requested).withEntry("infra-web-front/7").withReplacement(hashed + "/8").withPhase("Deployed")
	d.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnChange
	return &Observed{
		Deployment: d, Now: now, Gate: Verdict{Allowed: true},
		Found:        map[string]*v1alpha1.ComputeContract{"front": requestedAs(contract(seven), "old", "infra-web-front")},
		Replacements: map[string]*v1alpha1.ComputeContract{"front": requestedAs(contract(eight), "vm", hashed)},
	}
}

// A replacement takes over once it has applied its user data. If the user data keeps running, as a
// foreground server does, the replacement takes over after 10 minutes. If the user data fails, the
// replacement is released.
func TestReplacementWaitsForUserData(t *testing.T) {
	for _, c := range []struct {
		status metav1.ConditionStatus
		held   time.Duration
		want   string
	}{
		{metav1.ConditionTrue, time.Second, "Release; beside !front/7; AsRequested"},
		{metav1.ConditionUnknown, time.Minute, "beside NEXT/8; Replacing"},
		{metav1.ConditionUnknown, replaceAfter, "Release; beside !front/7; AsRequested"},
		{metav1.ConditionFalse, time.Second, "Release?; beside NEXT/8; ReplacementFailed"},
	} {
		o := replacing("7:Held", "8:Held")
		next := o.Replacements["front"]
		next.Status.HeldAt, next.Status.RequestedAt = at(-c.held), at(-c.held)
		next.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionConfigured, Status: c.status, Reason: "Said", Message: "so"}}
		got := Decide(o)
		_, is, _ := strings.Cut(summarizeReplacement(got), "/")
		_, is, _ = strings.Cut(is, "; ")
		expect(t, string(c.status)+" for "+c.held.String(), is, c.want)
		if waits := strings.Contains(c.want, "NEXT"); waits == got.RequeueAt.IsZero() {
			t.Errorf("%s for %s: requeued at %s, want a requeue only while the old guest is current", c.status, c.held, got.RequeueAt)
		}
		current := meta.FindStatusCondition(got.Status.Conditions, v1alpha1.ConditionContractsCurrent)
		if failed := c.status == metav1.ConditionFalse; failed != strings.Contains(current.Message, "front (Said: so)") {
			t.Errorf("%s for %s: message = %q, want it to include the cause only after a failure", c.status, c.held, current.Message)
		}
	}
}

// A failed replacement is retried ten minutes after it was requested. If there were no delay, a
// controller that refuses every request would cause a hot loop.
func TestFailedReplacementIsRetried(t *testing.T) {
	for since, want := range map[time.Duration]string{
		time.Minute:  "Deployed; Deployed; front/7; beside NEXT/8; ReplacementFailed",
		replaceAfter: "Deployed; Deployed; front/7; Delete; beside !NEXT/8; Replacing",
	} {
		for _, taken := range []bool{true, false} {
			o := replacing("7:Held", "8:Failed")
			next := o.Replacements["front"]
			next.CreationTimestamp = *at(-since)
			if taken {
				next.Status.RequestedAt, next.CreationTimestamp = at(-since), *at(-time.Hour)
			}
			expect(t, since.String(), summarizeReplacement(Decide(o)), want)
		}
	}
}

// If a webhook mutates a ComputeContract, the mutation does not count as a change to the contract.
// Otherwise the guest would be replaced endlessly.
func TestWebhookMutationCausesNoReplacement(t *testing.T) {
	d := infra(requested).withEntry("infra-web-front/7").withPhase("Deployed")
	d.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnChange
	asked := contractSpec(d, &d.Spec.Contracts[0])
	cc := requestedAs(contract("7:Held"), "mutated", "infra-web-front")
	cc.Annotations = applied(t, d, &Action{Name: cc.Name, Contract: "front", Spec: asked}).Annotations
	cc.Spec.OnPowerOff = v1alpha1.PowerOffStop
	o := &Observed{Deployment: d, Now: now, Gate: Verdict{Allowed: true}, Found: map[string]*v1alpha1.ComputeContract{"front": cc}}
	expect(t, "unchanged", summarizeReplacement(Decide(o)), "Deployed; Deployed; front/7; SetBaseline; beside -; AsRequested")
	d.Spec.Contracts[0].UserData = "new"
	expect(t, "changed", summarizeReplacement(Decide(o)), "Deployed; Deployed; front/7; beside NEXT/; Replacing")
}

// Anything that blocks the first request for a guest also blocks a replacement.
func TestReplacementIsBlocked(t *testing.T) {
	const alone = "Deployed; Deployed; front/7; beside -; Replacing"
	o := replacing("7:Held", "")
	o.Deployment.Status.Replacements = nil
	o.Gate = Verdict{Reason: "ObserveOnly", Message: "no"}
	got := Decide(o)
	expect(t, "by the gate", summarizeReplacement(got), alone)
	if !meta.IsStatusConditionFalse(got.Status.Conditions, v1alpha1.ConditionExecuting) {
		t.Errorf("conditions = %+v, want Executing=False", got.Status.Conditions)
	}
	o.Gate = Verdict{Allowed: true}
	o.Deployment.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "front", SecretRef: v1alpha1.SecretReference{Name: "s"}, Recipient: "another"}}
	got = Decide(o)
	expect(t, "by its Secret", summarizeReplacement(got), alone)
	if !meta.IsStatusConditionFalse(got.Status.Conditions, v1alpha1.ConditionSecretsAgreed) {
		t.Errorf("conditions = %+v, want SecretsAgreed=False", got.Status.Conditions)
	}
}

// During a replacement, the entries in status.requests and status.replacements are lost. The
// contract must adopt the ComputeContract whose guest is running. The other ComputeContract must be
// released before a new replacement starts.
func TestReplacementAfterLostEntries(t *testing.T) {
	o := replacing("7:Held", "8:Requesting")
	o.Deployment.Status.Requests, o.Deployment.Status.Replacements = nil, nil
	o.Untracked, o.Listed = []*v1alpha1.ComputeContract{o.Replacements["front"], o.Found["front"]}, true
	o.Found, o.Replacements = nil, nil
	expect(t, "forgotten", summarizeReplacement(Decide(o)), "Deployed; Deployed; front/7; Release?; beside -; Replacing")
}

// If a replacement's user data is still running, the replacement takes over after a timeout. In
// this test, the controller's machine sleeps, and the sleep must not count toward that timeout. The
// user data may have failed during the sleep, and the requester needs time to read the result.
func TestReplacementDoesNotCountSleep(t *testing.T) {
	o := replacing("7:Held", "8:Held")
	next := o.Replacements["front"]
	next.Status.HeldAt, next.Status.RequestedAt = at(-9*time.Hour), at(-9*time.Hour)
	next.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionConfigured, Status: metav1.ConditionUnknown}}
	o.AwakeSince = now
	expect(t, "after the wake-up", summarizeReplacement(Decide(o)), "Deployed; Deployed; front/7; beside NEXT/8; Replacing")
	o.Now = now.Add(replaceAfter)
	expect(t, "later", summarizeReplacement(Decide(o)), "Deployed; Deployed; NEXT/8; Release; beside !front/7; AsRequested")
}
