package lifecycle

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// withOther is withEntry for the ComputeContract beside.
func (d *Deployment) withOther(s string) *Deployment {
	if s != "" {
		d.Status.Replacements = append(d.Status.Replacements, (&Deployment{}).withEntry(s).Status.Requests...)
	}
	return d
}

// asks changes what a ComputeContract was asked for: "vm" is what infra declares.
func asks(cc *v1alpha1.ComputeContract, vmName, name string) *v1alpha1.ComputeContract {
	if cc != nil {
		cc.Spec.VMName, cc.Name = vmName, name
	}
	return cc
}

// toldBeside is a decision in words, with the entry beside. NEXT is the name of the next one.
func toldBeside(d Decision) string {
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
	return strings.NewReplacer(hashed, "NEXT", "infra-web-", "").Replace(told(d) + "; beside " + other + "; " + reason)
}

// Every step of an exchange: 7 is the contract's own, of another declaration unless it says
// so, and 8 the next.
func TestExchange(t *testing.T) {
	for _, c := range []struct {
		name   string
		policy v1alpha1.ReplacePolicy
		state  v1alpha1.ContractState
		was    string // what 7 was asked for
		found  string
		other  string
		beside string
		is     string // what 8 was asked for
		want   string
	}{
		{"never", v1alpha1.ReplaceNever, requested, "old", "7:Held", "", "", "", "Deployed; Deployed; front/7; beside -; Changed"},
		{"on failure alone", v1alpha1.ReplaceOnFailure, requested, "old", "7:Held", "", "", "", "Deployed; Deployed; front/7; beside -; Changed"},
		{"as it was requested", "", requested, "vm", "7:Held", "", "", "", "Deployed; Deployed; front/7; beside -; AsRequested"},
		{"changed", "", requested, "old", "7:Held", "", "", "", "Deployed; Deployed; front/7; beside NEXT/; Replacing"},
		{"changed, and it ends by itself", "", requested, "old", "7:Releasing", "", "", "", "Releasing; Releasing; front/7; beside -; Replacing"},
		{"the next one is created", "", requested, "old", "7:Held", "NEXT/", "", "", "Deployed; Deployed; front/7; Create?; beside NEXT/; Replacing"},
		{"its uid is noted", "", requested, "old", "7:Held", "NEXT/", "8:Pending", "vm", "Deployed; Deployed; front/7; beside NEXT/8; Replacing"},
		{"it is ready", "", requested, "old", "7:Held", "NEXT/8", "8:Held", "vm", "Deployed; Deployed; NEXT/8; Release; beside !front/7; AsRequested"},
		{"it is given back by somebody", "", requested, "old", "7:Held", "NEXT/8", "8:Held,R", "vm", "Deployed; Deployed; front/7; beside NEXT/8; Replacing"},
		{"the next one has failed", "", requested, "old", "7:Held", "NEXT/8", "8:Failed", "vm", "Deployed; Deployed; front/7; beside NEXT/8; ReplacementFailed"},
		{"somebody took it away", "", requested, "old", "7:Held", "NEXT/8", "", "", "Deployed; Deployed; front/7; beside -; Replacing"},
		{"changed again", "", requested, "old", "7:Held", "NEXT/8", "8:Held", "older", "Deployed; Deployed; front/7; Release; beside !NEXT/8; Replacing"},
		{"changed again before it was created", "", requested, "old", "7:Held", "NEXT/", "", "", "Deployed; Deployed; front/7; Create?; beside NEXT/; Replacing"},
		{"changed back", "", requested, "vm", "7:Held", "NEXT/8", "8:Held", "new", "Deployed; Deployed; front/7; Release; beside !NEXT/8; AsRequested"},
		{"changed back before it was created", "", requested, "vm", "7:Held", "NEXT/", "", "", "Deployed; Deployed; front/7; beside -; AsRequested"},
		{"there is no third", "", requested, "old", "7:Held", "!NEXT/8", "8:Releasing,R", "older", "Deployed; Deployed; front/7; beside !NEXT/8; Replacing"},
		{"that of before has failed", "", requested, "old", "7:Failed", "NEXT/8", "8:Requesting", "vm", "Deploying; Requesting; NEXT/8; Delete; beside !front/7; AsRequested"},
		{"that of before has failed, and there is none yet", "", requested, "old", "7:Failed", "NEXT/", "", "", "Deploying; Requesting; NEXT/; Create?; Delete; beside !front/7; AsRequested"},
		{"both have failed", "", requested, "old", "7:Failed", "NEXT/8", "8:Failed", "vm", "Degraded; Failed; NEXT/8; Delete; beside !front/7; AsRequested"},
		{"that of before vanished", "", requested, "old", "", "NEXT/8", "8:Requesting", "vm", "Deploying; Requesting; NEXT/8; beside -; AsRequested"},
		{"never after all", v1alpha1.ReplaceNever, requested, "old", "7:Held", "NEXT/8", "8:Held", "vm", "Deployed; Deployed; front/7; Release; beside !NEXT/8; Changed"},
		{"staged", "", staged, "old", "7:Held", "NEXT/8", "8:Held", "vm", "Releasing; Releasing; !front/7; Release; Release; beside !NEXT/8; AsRequested"},
		{"released", "", released, "old", "7:Held", "NEXT/8", "8:Requesting", "vm", "Deployed; Deployed; front/7; Release?; Release; beside !NEXT/8; Changed"},
		{"dropped", "", "", "old", "7:Held", "NEXT/8", "8:Requesting", "vm", "Releasing; Releasing; !front/7; Release; Release; beside !NEXT/8; AsRequested"},
	} {
		d := infra(c.state).withEntry("infra-web-front/7").withOther(strings.ReplaceAll(c.other, "NEXT", hashed)).withPhase("Deployed")
		if c.state != "" {
			d.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnChange
			if c.policy != "" {
				d.Spec.Contracts[0].Replace = c.policy
			}
		}
		next8 := asks(contract(c.beside), c.is, hashed)
		if next8 != nil {
			next8.Status.RequestedAt = at(-time.Minute)
		}
		o := &Observed{
			Deployment: d, Now: now, Gate: Verdict{Allowed: true},
			Found:        map[string]*v1alpha1.ComputeContract{"front": asks(contract(c.found), c.was, "infra-web-front")},
			Replacements: map[string]*v1alpha1.ComputeContract{"front": next8},
		}
		expect(t, c.name, toldBeside(Decide(o)), c.want)
	}
}

// exchanging is front with 7, which runs, and 8, which is to replace it. Both are as they are
// given; front asks for what 8 was asked for.
func exchanging(seven, eight string) *Observed {
	d := infra(requested).withEntry("infra-web-front/7").withOther(hashed + "/8").withPhase("Deployed")
	d.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnChange
	return &Observed{
		Deployment: d, Now: now, Gate: Verdict{Allowed: true},
		Found:        map[string]*v1alpha1.ComputeContract{"front": asks(contract(seven), "old", "infra-web-front")},
		Replacements: map[string]*v1alpha1.ComputeContract{"front": asks(contract(eight), "vm", hashed)},
	}
}

// A guest takes over once it has applied its user data. One that runs on in that, as a server
// in the foreground does, takes over after 10 minutes; one that has failed in it is given back.
func TestExchangeWaitsForTheUserData(t *testing.T) {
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
		o := exchanging("7:Held", "8:Held")
		next := o.Replacements["front"]
		next.Status.HeldAt, next.Status.RequestedAt = at(-c.held), at(-c.held)
		next.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionConfigured, Status: c.status, Reason: "Said", Message: "so"}}
		got := Decide(o)
		_, is, _ := strings.Cut(toldBeside(got), "/")
		_, is, _ = strings.Cut(is, "; ")
		expect(t, string(c.status)+" for "+c.held.String(), is, c.want)
		if waits := strings.Contains(c.want, "NEXT"); waits == got.RequeueAt.IsZero() {
			t.Errorf("%s for %s: it looks again at %s", c.status, c.held, got.RequeueAt)
		}
		current := meta.FindStatusCondition(got.Status.Conditions, v1alpha1.ConditionContractsCurrent)
		if failed := c.status == metav1.ConditionFalse; failed != strings.Contains(current.Message, "front (Said: so)") {
			t.Errorf("%s for %s: it says %q", c.status, c.held, current.Message)
		}
	}
}

// One that has failed is followed by another, ten minutes after it was requested: at once, no
// fulfiller that refuses all would ever be left alone.
func TestExchangeFails(t *testing.T) {
	for since, want := range map[time.Duration]string{
		time.Minute:  "Deployed; Deployed; front/7; beside NEXT/8; ReplacementFailed",
		replaceAfter: "Deployed; Deployed; front/7; Delete; beside !NEXT/8; Replacing",
	} {
		for _, taken := range []bool{true, false} {
			o := exchanging("7:Held", "8:Failed")
			next := o.Replacements["front"]
			next.CreationTimestamp = *at(-since)
			if taken {
				next.Status.RequestedAt, next.CreationTimestamp = at(-since), *at(-time.Hour)
			}
			expect(t, since.String(), toldBeside(Decide(o)), want)
		}
	}
}

// What a webhook makes of a ComputeContract is no change: it would be replaced for ever.
func TestExchangeKnowsWhatWasAskedFor(t *testing.T) {
	d := infra(requested).withEntry("infra-web-front/7").withPhase("Deployed")
	d.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnChange
	asked := contractSpec(d, &d.Spec.Contracts[0])
	cc := asks(contract("7:Held"), "mutated", "infra-web-front")
	cc.Annotations = ApplyConfiguration(d, &Action{Name: cc.Name, Contract: "front", Spec: asked}, false).Annotations
	o := &Observed{Deployment: d, Now: now, Gate: Verdict{Allowed: true}, Found: map[string]*v1alpha1.ComputeContract{"front": cc}}
	expect(t, "as it was asked for", toldBeside(Decide(o)), "Deployed; Deployed; front/7; SetBaseline; beside -; AsRequested")
	d.Spec.Contracts[0].UserData = "new"
	expect(t, "changed", toldBeside(Decide(o)), "Deployed; Deployed; front/7; beside NEXT/; Replacing")
}

// The next one is requested only where the first would be.
func TestExchangeIsHeldBack(t *testing.T) {
	const alone = "Deployed; Deployed; front/7; beside -; Replacing"
	o := exchanging("7:Held", "")
	o.Deployment.Status.Replacements = nil
	o.Gate = Verdict{Reason: "ObserveOnly", Message: "no"}
	got := Decide(o)
	expect(t, "by the gate", toldBeside(got), alone)
	if !meta.IsStatusConditionFalse(got.Status.Conditions, v1alpha1.ConditionExecuting) {
		t.Errorf("the gate: %+v", got.Status.Conditions)
	}
	o.Gate = Verdict{Allowed: true}
	o.Deployment.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "front", SecretRef: v1alpha1.SecretReference{Name: "s"}, Recipient: "another"}}
	got = Decide(o)
	expect(t, "by its Secret", toldBeside(got), alone)
	if !meta.IsStatusConditionFalse(got.Status.Conditions, v1alpha1.ConditionSecretsAgreed) {
		t.Errorf("its Secret: %+v", got.Status.Conditions)
	}
}

// Where both entries are lost, the guest that runs stands for the contract, and the other goes
// before there is a next one.
func TestExchangeIsForgotten(t *testing.T) {
	o := exchanging("7:Held", "8:Requesting")
	o.Deployment.Status.Requests, o.Deployment.Status.Replacements = nil, nil
	o.Untracked, o.Listed = []*v1alpha1.ComputeContract{o.Replacements["front"], o.Found["front"]}, true
	o.Found, o.Replacements = nil, nil
	expect(t, "forgotten", toldBeside(Decide(o)), "Deployed; Deployed; front/7; Release?; beside -; Replacing")
}

// The user data may have failed while the machine slept, and the requester has yet to read that.
func TestExchangeDoesNotCountSleep(t *testing.T) {
	o := exchanging("7:Held", "8:Held")
	next := o.Replacements["front"]
	next.Status.HeldAt, next.Status.RequestedAt = at(-9*time.Hour), at(-9*time.Hour)
	next.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionConfigured, Status: metav1.ConditionUnknown}}
	o.AwakeSince = now
	expect(t, "after the wake-up", toldBeside(Decide(o)), "Deployed; Deployed; front/7; beside NEXT/8; Replacing")
	o.Now = now.Add(replaceAfter)
	expect(t, "later", toldBeside(Decide(o)), "Deployed; Deployed; NEXT/8; Release; beside !front/7; AsRequested")
}
