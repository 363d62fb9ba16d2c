package lifecycle

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestNames(t *testing.T) {
	d := infra("")
	if got := ContractName(d, "front"); got != "infra-web-front" {
		t.Errorf("ContractName = %q, want infra-web-front", got)
	}
	d.Kind = KindEphemeralInfra
	if got := ContractName(d, "front"); got != "einfra-web-front" {
		t.Errorf("ContractName = %q, want einfra-web-front", got)
	}
	a, b := infra(""), infra("")
	a.Name, b.Name, b.UID = "a-b", "a", "2"
	if ContractName(a, "c") != ContractName(b, "b-c") || HashedName(a, "c") == HashedName(b, "b-c") {
		t.Error("the plain names must collide, and the hashed names must not")
	}
	// A truncated name must be valid even if the truncation happens next to a dot or a dash.
	for n := 150; n <= 253; n++ {
		d.Name = strings.Repeat("ab.", n)[:n-1] + "c"
		for _, name := range []string{ContractName(d, "front-1"), HashedName(d, "front-1")} {
			if msgs := content.IsDNS1123Subdomain(name); len(msgs) > 0 {
				t.Errorf("%d: %s: %v", n, name, msgs)
			}
		}
		if msgs := content.IsLabelValue(v1alpha1.LabelValue(d.Name)); len(msgs) > 0 {
			t.Errorf("%d: %v", n, msgs)
		}
	}
	if v1alpha1.LabelValue("web") != "web" || v1alpha1.LabelValue(strings.Repeat("a", 64)) == v1alpha1.LabelValue(strings.Repeat("a", 65)) {
		t.Error("LabelValue must keep short names, and keep long names distinct")
	}
}

func TestGate(t *testing.T) {
	for _, c := range []struct {
		name       string
		access     v1alpha1.RepoAccess
		execution  v1alpha1.ExecutionPolicy
		granted    bool
		collection *Collection
		want       string
	}{
		{"a writable repository runs", v1alpha1.AccessReadWrite, "", false, nil, ""},
		{"a writable repository runs with Follow", v1alpha1.AccessReadWrite, v1alpha1.ExecutionFollow, false, nil, ""},
		{"a writable repository with ObserveOnly does not run", v1alpha1.AccessReadWrite, v1alpha1.ExecutionObserveOnly, false, nil, "ObserveOnly"},
		{"a read-only repository does not run", v1alpha1.AccessRead, "", false, nil, "NotWritable"},
		{"a stale grant is not enough", v1alpha1.AccessRead, "", true, nil, "NotWritable"},
		{"Follow without a grant is not enough", v1alpha1.AccessRead, v1alpha1.ExecutionFollow, false, nil, "NotGranted"},
		{"a read-only repository runs with a grant", v1alpha1.AccessRead, v1alpha1.ExecutionFollow, true, nil, ""},
		{"without access nothing runs", v1alpha1.AccessNone, "", false, nil, "NotWritable"},
		{"nothing runs while access is unknown", "", "", false, nil, "NotWritable"},
		{"a collection without a policy uses the repo's policy", v1alpha1.AccessRead, v1alpha1.ExecutionFollow, true, &Collection{Name: "c", Repo: "r", Granted: false}, ""},
		{"the collection's policy takes precedence", v1alpha1.AccessReadWrite, v1alpha1.ExecutionFollow, true, &Collection{Name: "c", Repo: "r", Execution: v1alpha1.ExecutionObserveOnly}, "ObserveOnly"},
		{"the repo's grant isn't the collection's", v1alpha1.AccessRead, v1alpha1.ExecutionFollow, true, &Collection{Name: "c", Repo: "r", Execution: v1alpha1.ExecutionFollow}, "NotGranted"},
		{"the collection's grant", v1alpha1.AccessRead, v1alpha1.ExecutionObserveOnly, false, &Collection{Name: "c", Repo: "r", Execution: v1alpha1.ExecutionFollow, Granted: true}, ""},
		{"another repository's collection cannot allow execution", v1alpha1.AccessRead, "", false, &Collection{Name: "c", Repo: "other", Execution: v1alpha1.ExecutionFollow, Granted: true}, "NotWritable"},
		{"another repository's collection cannot forbid execution", v1alpha1.AccessReadWrite, "", false, &Collection{Name: "c", Repo: "other", Execution: v1alpha1.ExecutionObserveOnly}, ""},
		{"a collection that wasn't seen yet may forbid it", v1alpha1.AccessReadWrite, "", false, &Collection{Name: "c"}, "CollectionMissing"},
	} {
		repo := &v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: "r"}}
		repo.Spec.Execution, repo.Status.Access, repo.Status.ExecuteGranted = c.execution, c.access, c.granted
		d := infra(requested)
		d.Spec.Record = &v1alpha1.RecordBinding{RepoRef: v1alpha1.RepoReference{Name: "r"}}
		v := Gate(d, WorkspaceStatic, repo, c.collection)
		if v.Reason != c.want || v.Allowed != (c.want == "") || (v.Message == "") != v.Allowed {
			t.Errorf("%s: verdict = %+v, want reason %q", c.name, v, c.want)
		}
		if c.want == "NotGranted" && !strings.Contains(v.Message, "ObserveOnly and then to Follow") {
			t.Errorf("%s: message = %q, want the remedy", c.name, v.Message)
		}
	}
	d := infra(requested)
	if v := Gate(d, WorkspaceStatic, nil, nil); !v.Allowed {
		t.Errorf("verdict without a record = %+v, want Allowed", v)
	}
	d.Spec.Record = &v1alpha1.RecordBinding{}
	if v := Gate(d, WorkspaceStatic, nil, nil); v.Allowed {
		t.Errorf("verdict without an AtprotoRepo = %+v, want a denial", v)
	}
}

// While the Gate field forbids requests, no new request for a guest starts. Requests that have
// already started are not affected.
func TestGateHolds(t *testing.T) {
	shut := Verdict{Reason: "ObserveOnly", Message: "AtprotoRepo r has execution ObserveOnly"}
	d := infra(requested)
	got := Decide(&Observed{Deployment: d, Now: now, Gate: shut})
	expect(t, "held back", summarize(got), "Staged; Staged; -")
	if m := got.Status.Contracts[0].Message; m != messageWaiting+shut.Message {
		t.Errorf("message = %q, want the gate's message", m)
	}
	c := meta.FindStatusCondition(got.Status.Conditions, v1alpha1.ConditionExecuting)
	if c == nil || c.Status != metav1.ConditionFalse || c.Reason != "ObserveOnly" || !strings.Contains(c.Message, "front") {
		t.Errorf("Executing = %+v, want False with ObserveOnly and the contract's name", c)
	}
	d = infra(requested).withEntry("infra-web-front/7").withPhase("Deployed")
	got = Decide(&Observed{Deployment: d, Now: now, Gate: shut, Found: map[string]*v1alpha1.ComputeContract{"front": contract("7:Held")}})
	expect(t, "running", summarize(got), "Deployed; Deployed; infra-web-front/7")
	d = infra(requested).withEntry("infra-web-front/").withPhase("Requesting")
	got = Decide(&Observed{Deployment: d, Now: now, Gate: shut, Found: map[string]*v1alpha1.ComputeContract{"front": nil}})
	expect(t, "begun", summarize(got), "Deploying; Requesting; infra-web-front/; Create?")
}

func TestConditions(t *testing.T) {
	d := infra(requested).withEntry("infra-web-front/7").withPhase("Deployed")
	d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionRecordValid, Status: metav1.ConditionTrue}}
	o := &Observed{Deployment: d, Now: now, Found: map[string]*v1alpha1.ComputeContract{"front": contract("7:Held")}}
	is := func(kind string, want metav1.ConditionStatus, reason string) {
		t.Helper()
		c := meta.FindStatusCondition(Decide(o).Status.Conditions, kind)
		if c == nil || c.Status != want || c.Reason != reason || c.ObservedGeneration != 3 || !c.LastTransitionTime.Equal(at(0)) {
			t.Errorf("%s = %+v, want %s with reason %s", kind, c, want, reason)
		}
	}
	is(v1alpha1.ConditionReady, metav1.ConditionTrue, "AsAsked")
	is(v1alpha1.ConditionContractsCurrent, metav1.ConditionTrue, "AsRequested")
	is(v1alpha1.ConditionExecuting, metav1.ConditionTrue, "Allowed")
	d.Spec.Contracts[0].UserData = "changed"
	d.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "front", SecretRef: v1alpha1.SecretReference{Name: "s"}}}
	is(v1alpha1.ConditionContractsCurrent, metav1.ConditionFalse, "Changed")
	o.Found["front"] = contract("7:Failed")
	is(v1alpha1.ConditionReady, metav1.ConditionFalse, "Failed")
	if c := meta.FindStatusCondition(Decide(o).Status.Conditions, v1alpha1.ConditionReady); !strings.Contains(c.Message, "until you stage and request it again") {
		t.Errorf("message = %q, want the remedy for finished contracts", c.Message)
	}
	o.Found["front"] = contract("7:Released")
	is(v1alpha1.ConditionReady, metav1.ConditionFalse, "Over")
	is(v1alpha1.ConditionContractsCurrent, metav1.ConditionTrue, "AsRequested")
	if !meta.IsStatusConditionTrue(Decide(o).Status.Conditions, v1alpha1.ConditionRecordValid) {
		t.Error("the storage's condition is gone")
	}
}

func TestGuestWithoutUserDataIsConfiguredOnceDeployed(t *testing.T) {
	for state, want := range map[string]bool{"7:Held": true, "7:Provisioning": false} {
		o := &Observed{Deployment: infra(requested).withEntry("infra-web-front/7"), Now: now, Found: map[string]*v1alpha1.ComputeContract{"front": contract(state)}}
		if got := meta.IsStatusConditionTrue(Decide(o).Status.Conditions, v1alpha1.ConditionContractsConfigured); got != want {
			t.Errorf("%s: ContractsConfigured is %t", state, got)
		}
	}
}

// One condition reports whether all guests have applied their user data.
func TestConfigured(t *testing.T) {
	for _, c := range []struct {
		reported metav1.ConditionStatus // reported is the status of the ComputeContract's condition, or empty if it has none.
		want     metav1.ConditionStatus // want is empty if the deployment must not have the condition.
	}{
		{"", ""},
		{metav1.ConditionUnknown, ""},
		{metav1.ConditionTrue, metav1.ConditionTrue},
		{metav1.ConditionFalse, metav1.ConditionFalse},
	} {
		cc := contract("7:Held")
		if c.reported != "" {
			cc.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionConfigured, Status: c.reported, Reason: "UserData", Message: "exit code 3"}}
		}
		d := infra(requested).withEntry("infra-web-front/7").withPhase("Deployed")
		d.Spec.Contracts[0].UserData, cc.Spec.UserData = "#!/bin/sh\n", "#!/bin/sh\n"
		o := &Observed{Deployment: d, Now: now, Found: map[string]*v1alpha1.ComputeContract{"front": cc}}
		got := Decide(o)
		is := meta.FindStatusCondition(got.Status.Conditions, v1alpha1.ConditionContractsConfigured)
		if (is == nil) != (c.want == "") || is != nil && (is.Status != c.want || c.want == metav1.ConditionFalse && !strings.Contains(is.Message, "front (UserData: exit code 3)")) {
			t.Errorf("%q: condition = %+v, want status %q", c.reported, is, c.want)
		}
		if c.want == metav1.ConditionTrue && is.Message != "front (exit code 3)" {
			t.Errorf("got message %q, want the guest's, which names the user data that it ignored", is.Message)
		}
		// The condition is not True while another contract has no guest yet.
		back := d.Spec.Contracts[0]
		back.Name = "back"
		d.Spec.Contracts = append(d.Spec.Contracts, back)
		o.Found["back"] = nil
		if meta.IsStatusConditionTrue(Decide(o).Status.Conditions, v1alpha1.ConditionContractsConfigured) {
			t.Errorf("%q: ContractsConfigured is True although a guest does not exist yet", c.reported)
		}
	}
}

// A deployment that was rebuilt from its record has no entries in status.requests. Decide must
// recreate them from the existing ComputeContracts, and must not request a second guest.
func TestLostEntries(t *testing.T) {
	for _, c := range []struct {
		state v1alpha1.ContractState
		last  v1alpha1.ContractPhase
		one   string
		want  string
	}{
		{requested, "Deployed", "7:Held", "Deployed; Deployed; infra-web-front/7"},
		{requested, "Deployed", "", "; Deployed; -"}, // on hold: the status stays as it is
		{released, "Deployed", "7:Held", "Deployed; Deployed; infra-web-front/7; Release?"},
		{staged, "Deployed", "7:Held", "Releasing; Releasing; !infra-web-front/7; Release"},
		{staged, "Deployed", "", "Staged; Staged; -"},
		{"", "Deployed", "7:Held", "Releasing; Releasing; !infra-web-front/7; Release"},
		{requested, "Released", "8:Pending", "Released; Released; -; Release?"},
		{requested, "Released", "8:Pending,R", "Released; Released; -"},
		{requested, "Released", "8:Released", "Released; Released; -; Delete?"},
		{requested, "Released", "8:Released,D", "Released; Released; -; Forget?"},
	} {
		d := infra(c.state).withPhase(c.last)
		o := &Observed{Deployment: d, Now: now, Listed: true}
		if cc := contract(c.one); cc != nil {
			o.Untracked = []*v1alpha1.ComputeContract{cc}
		}
		if needs := NeedsList(d); needs != active(c.last) {
			t.Errorf("%s: NeedsList = %t, want %t", c.last, needs, !needs)
		}
		expect(t, string(c.state)+" "+string(c.last)+" "+c.one, summarize(Decide(o)), c.want)
	}
}

func TestComputeContract(t *testing.T) {
	for _, c := range []struct {
		cc     string
		holder Holder
		want   ContractVerb
	}{
		{"7:Pending", HolderUnaware, Leave},
		{"7:Pending,R", HolderUnaware, Withdraw},
		{"7:,R", HolderNone, Withdraw},
		{"7:Pending,D", HolderUnaware, Withdraw},
		{"7:Pending", HolderGone, Withdraw},
		{"7:Requesting,R", HolderUnaware, Leave},
		{"7:Held", HolderUnaware, Leave},
		{"7:Held,D", HolderUnaware, Return},
		{"7:Held,RD", HolderUnaware, Leave},
		{"7:Held", HolderGone, Return},
		{"7:Released", HolderNone, Leave},
		{"7:Released", HolderKnows, Leave},
		{"7:Released", HolderGone, Remove},
		{"7:Released,D", HolderNone, Free},
		{"7:Failed,D", HolderKnows, Free},
		{"7:Failed,D", HolderGone, Free},
		{"7:Failed,D", HolderUnaware, Leave},
	} {
		if got, at := DecideContract(contract(c.cc), c.holder, now); got != c.want || !at.IsZero() {
			t.Errorf("%s, holder %d: got %s, want %s; requeued at %s, want no requeue", c.cc, c.holder, got, c.want, at)
		}
	}
	cc := contract("7:Released")
	cc.Spec.TTLSecondsAfterFinished, cc.Status.FinishedAt = ptr.To[int32](60), at(-59*time.Second)
	if got, when := DecideContract(cc, HolderKnows, now); got != Leave || !when.Equal(now.Add(time.Second)) {
		t.Errorf("before the TTL: got %s with a requeue at %s, want Leave and a requeue in 1s", got, when)
	}
	if got, _ := DecideContract(cc, HolderUnaware, now.Add(time.Second)); got != Remove {
		t.Errorf("at the TTL: got %s, want Remove", got)
	}
}

// HolderOf reports whether a deployment has recorded the outcome of its ComputeContract.
func TestHolder(t *testing.T) {
	cc := contract("7:Released")
	for _, c := range []struct {
		entry    string
		last     v1alpha1.ContractPhase
		deleting bool
		want     Holder
	}{
		{"infra-web-front/7", "Deployed", false, HolderUnaware},
		{"infra-web-front/7", "Released", false, HolderKnows},
		{"infra-web-front/", "Requesting", false, HolderUnaware},
		{"infra-web-front/6", "Released", false, HolderUnaware},
		{"!infra-web-front/7", "Releasing", false, HolderKnows},
		{"!infra-web-front/7", "Releasing", true, HolderUnaware},
		{"!infra-web-front/7", "Released", true, HolderKnows},
		{"", "", false, HolderUnaware},
	} {
		d := infra(requested).withEntry(c.entry).withPhase(c.last)
		if c.deleting {
			d.DeletionTimestamp = at(0)
		}
		if got := HolderOf(d, cc); got != c.want {
			t.Errorf("%+v: HolderOf = %d, want %d", c, got, c.want)
		}
	}
	if OwnerOf(cc).UID != "1" || !infra("").Owns(cc) || infra("").Owns(contract("7:Held,X")) {
		t.Error("want the ComputeContract to be owned only by the deployment in its owner reference")
	}
	cc.OwnerReferences[0].Kind = "Pod"
	if OwnerOf(cc) != nil || HolderUID(cc) != "" {
		t.Error("a Pod was accepted as the owning deployment")
	}
}

// An object that is rebuilt from an invalid record has an empty spec, which must not count as the removal of its contracts.
func TestInvalidRecordOfARebuiltObjectReleasesNoGuest(t *testing.T) {
	d := infra("")
	d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionRecordValid, Status: metav1.ConditionFalse, Reason: "Invalid"}}
	got := Decide(&Observed{Deployment: d, Now: now, Listed: true, Untracked: []*v1alpha1.ComputeContract{contract("7:Held")}})
	if len(got.Actions) > 0 || len(got.Status.Requests) > 0 {
		t.Errorf("actions = %+v, requests = %+v, want none", got.Actions, got.Status.Requests)
	}
}
