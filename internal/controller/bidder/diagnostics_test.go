package bidder

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

func TestOnlyAClaimExplainsWhyItsGuestIsLate(t *testing.T) {
	stuck := []metav1.Condition{{Type: v1alpha1.ConditionBooted, Status: metav1.ConditionFalse, Message: "console"}}
	s := request().withBid(t)
	s.award(&s.Bid.Ref).withReceipt(t)
	s.Deployment = Decide(s).Create
	status := &s.Deployment.Status
	for _, step := range []struct {
		change func()
		want   string
	}{
		{func() { status.DiagnosticCode = codeImageDownloading }, "claimed: the host is preparing the image"},
		{func() { status.DiagnosticCode, status.Conditions = "", stuck }, "claimed: console"},
		{func() { status.Guests = runningGuest(t).Deployment.Status.Guests }, "held"},
	} {
		status.Phase = v1alpha1.DeploymentProvisioning
		before := s.Deployment.DeepCopy()
		if step.change(); step.want != "held" && !isRelevantUpdate(before, s.Deployment) {
			t.Errorf("%s: the update is ignored", step.want)
		}
		checkDecisions(t, []decisionCase{{"a change", s, step.want}})
		checkDecisions(t, []decisionCase{{"no change", s.withReceipt(t), "nothing"}})
	}
}

func TestAnOfferShowsTheWarningOfItsProvider(t *testing.T) {
	guest := &v1alpha1.ManagedDeployment{}
	guest.Name, guest.Status.Conditions = "a", []metav1.Condition{{Type: v1alpha1.ConditionIsolated, Status: metav1.ConditionFalse, Reason: "Remote"}}
	var status v1alpha1.ComputeOfferStatus
	for _, c := range []struct {
		warnings map[string]Warning
		guests   []*v1alpha1.ManagedDeployment
		want     string
	}{
		{map[string]Warning{"local": {Reason: "Here"}}, nil, "Here"},
		{nil, []*v1alpha1.ManagedDeployment{{}, guest}, "Remote"},
		{map[string]Warning{"other": {Reason: "Here"}}, nil, ""},
	} {
		r := &Environment{Warning: func(name string) Warning { return c.warnings[name] }, API: &provider{guests: map[string][]*v1alpha1.ManagedDeployment{"offer": c.guests}}}
		r.setIsolated(Key{Offer: "offer"}, anOffer(), &status)
		if got := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionIsolated); (got == nil) != (c.want == "") || got != nil && got.Reason != c.want {
			t.Errorf("got %+v, want %q", got, c.want)
		}
	}
}

func TestClaimFailsWhenItsGuestCannotStart(t *testing.T) {
	claimed := func(phase v1alpha1.DeploymentPhase, code string, age time.Duration, hostKeys ...string) *Observed {
		s := request().withBid(t)
		s.award(&s.Bid.Ref).withReceipt(t)
		s.Deployment = Decide(s).Create
		s.Deployment.CreationTimestamp = metav1.NewTime(start.Add(-age))
		s.Deployment.Status = v1alpha1.ManagedDeploymentStatus{
			Phase: phase, DiagnosticCode: code, Guests: []v1alpha1.GuestStatus{{Phase: v1alpha1.GuestLost, SSHHostKeys: hostKeys}},
			Conditions: []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Message: "open /srv/secret"}},
		}
		return s
	}
	const starting = v1alpha1.DeploymentProvisioning
	failed := func(code string) string { return "failed: the guest can't be run: " + code + " (" + causes[code] + ")" }
	checkDecisions(t, []decisionCase{
		{"the provider refuses", claimed(v1alpha1.DeploymentFailed, "SandboxUnavailable", 0), failed("SandboxUnavailable")},
		{"the guest keeps stopping", claimed(starting, codeStopsAtOnce, 0), failed(codeStopsAtOnce)},
		{"a guest that has booted keeps stopping", claimed(starting, codeStopsAtOnce, 0, "k"), "claimed: " + causes[codeStopsAtOnce]},
		{"a guest that was ready keeps stopping", claimed(v1alpha1.DeploymentDegraded, codeStopsAtOnce, 0), "claimed: " + causes[codeStopsAtOnce]},
		{"the provider fails", claimed(starting, codeProviderFailed, 0), "claimed: " + causes[codeProviderFailed]},
		{"the provider keeps failing", claimed(starting, codeProviderFailed, providerRetryTimeout), failed(codeProviderFailed)},
		{"the storage is missing", claimed(starting, "LedgerMissing", time.Minute), "claimed: " + causes["LedgerMissing"]},
	})
	if got, want := Decide(claimed(starting, codeProviderFailed, 0).withReceipt(t)).RequeueAt, start.Add(providerRetryTimeout); !got.Equal(want) {
		t.Errorf("the claim is requeued at %v, want %v", got, want)
	}
}
