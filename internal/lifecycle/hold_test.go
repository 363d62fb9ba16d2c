package lifecycle

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestEvidenceDecidesWhetherToRequest(t *testing.T) {
	const record, requests = "at://did:plc:a/computer.socialweb.infra/web", "Deploying; Requesting; infra-web-front/; Create?"
	award := func(rev, outcome string, released bool) *recovery.Evidence {
		return &recovery.Evidence{Awards: []recovery.Award{{
			Key: "9-1-x", Bidder: "did:plc:b", Released: released, Outcome: outcome,
			Subject: &v1alpha1.AwardSubject{Record: record, Contract: "front", Rev: rev},
		}}}
	}
	for name, c := range map[string]struct {
		evidence *recovery.Evidence
		err      error
		replace  v1alpha1.ReplacePolicy
		want     string
		hold     bool
	}{
		"no award":                   {evidence: &recovery.Evidence{}, want: requests},
		"another executor":           {evidence: &recovery.Evidence{OtherExecutor: true}, want: "; -; -"},
		"outage":                     {err: errors.New("503"), want: "Staged; Staged; -"},
		"running guest":              {evidence: award("1", "", false), want: "Deployed; Deployed; -", hold: true},
		"finished job":               {evidence: award("6", recovery.OutcomeEnded, true), replace: v1alpha1.ReplaceOnFailure, want: "Released; Released; -"},
		"finished before a stage":    {evidence: award("4", recovery.OutcomeEnded, true), want: requests},
		"failed job":                 {evidence: award("6", recovery.OutcomeFailed, true), want: "Degraded; Failed; -"},
		"failed with replace policy": {evidence: award("6", recovery.OutcomeFailed, true), replace: v1alpha1.ReplaceOnFailure, want: requests},
	} {
		d := infra(v1alpha1.ContractRequested)
		d.Spec.Record, d.Spec.Contracts[0].Replace = &v1alpha1.RecordBinding{}, c.replace
		d.Status.Record, d.Status.RequestedSince = &v1alpha1.RecordStatus{URI: record}, map[string]string{"front": "5"}
		o := &Observed{Deployment: d, Now: now, Gate: Verdict{Allowed: true, Claimed: true}, Found: map[string]*v1alpha1.ComputeContract{"front": nil}}
		require.Equal(t, &recovery.Query{Claim: true, Record: record}, EvidenceQuery(o, new(Decide(o))))

		o.Evidence, o.EvidenceErr = c.evidence, c.err
		decision := Decide(o)
		expect(t, name, summarize(decision), c.want)
		require.Equal(t, c.hold, meta.IsStatusConditionTrue(decision.Status.Conditions, v1alpha1.ConditionOnHold), name)
	}
}

func TestGuestOutlivesAnOwnerOnAnotherServer(t *testing.T) {
	cc := contract("7:Held,N")
	cc.Annotations, cc.Status.RequestedAt = OwnerAnnotation(KindInfra, "web", "1"), at(0)
	verb, _ := DecideContract(cc, HolderGone, now)
	require.Equal(t, Leave, verb)
}

// indexOnly is a repository whose only record is an index that lists the EphemeralInfra "job".
type indexOnly struct {
	market.Own
	err error
}

func (indexOnly) List(context.Context, string) (map[string]*atproto.Record, error) { return nil, nil }

func (r indexOnly) Get(context.Context, atproto.Key) (*atproto.Record, error) {
	live := []any{map[string]any{"collection": lexicons.Infra, "rkey": "other"}, map[string]any{"collection": lexicons.EphemeralInfra, "rkey": "job"}}
	return &atproto.Record{Value: map[string]any{"index": map[string]any{"live": live}}}, r.err
}

func TestExpiredJobOfOtherSoftwareStays(t *testing.T) {
	for name, c := range map[string]struct {
		rkey, entry string
		phase       v1alpha1.ContractPhase
		err         error
		stays       bool
	}{
		"running":        {rkey: "job", phase: "Deployed", stays: true},
		"finished":       {rkey: "job", phase: "Released", stays: true},
		"outage":         {rkey: "job", phase: "Deployed", err: errors.New("503"), stays: true},
		"not listed":     {rkey: "other", phase: "Deployed"},
		"with our guest": {rkey: "job", phase: "Deployed", entry: "infra-web-front/7"},
	} {
		d := infra(v1alpha1.ContractRequested).withEntry(c.entry).withPhase(c.phase)
		d.Kind, d.Spec.Record, d.Status.ExpiresAt = KindEphemeralInfra, &v1alpha1.RecordBinding{}, at(-time.Second)
		d.Status.Record = &v1alpha1.RecordStatus{URI: "at://did:plc:a/" + lexicons.EphemeralInfra + "/" + c.rkey}
		o := &Observed{Deployment: d, Now: now, Gate: Verdict{Allowed: true, Claimed: true}, Listed: true}
		if q := EvidenceQuery(o, new(Decide(o))); q != nil {
			account := recovery.Account{DID: "did:plc:a", Records: indexOnly{err: c.err}}
			o.Evidence, o.EvidenceErr = new(recovery.Index).Evidence(t.Context(), account, recovery.RepoState{}, *q)
		}
		decision := Decide(o)
		require.Equal(t, c.stays, decision.Status.EndedAt == nil, name)
		if c.stays {
			require.Empty(t, decision.Actions, name)
			require.Equal(t, d.Status.Contracts, decision.Status.Contracts, name)
			require.Equal(t, now.Add(recheckHold), decision.RequeueAt, name)
		}
	}
}

func TestStagingResetsAContractWhileAnotherOneIsOnHold(t *testing.T) {
	for name, c := range map[string]struct {
		phase    v1alpha1.ContractPhase
		evidence recovery.Evidence
		want     v1alpha1.ContractPhase
	}{
		"unknown guest":         {phase: "Deployed", want: "Staged"},
		"released orphan":       {phase: "Released", want: "Staged"},
		"another executor":      {phase: "Deployed", evidence: recovery.Evidence{OtherExecutor: true}, want: "Deployed"},
		"job of other software": {phase: "Deployed", evidence: recovery.Evidence{ForeignJob: true}, want: "Deployed"},
	} {
		d := infra(v1alpha1.ContractStaged).withPhase(c.phase)
		d.Spec.Record = &v1alpha1.RecordBinding{}
		d.Status.Record = &v1alpha1.RecordStatus{URI: "at://did:plc:a/computer.socialweb.infra/web"}
		back := v1alpha1.ContractStatus{Name: "back", Phase: v1alpha1.ContractPhaseDeployed, Winner: "did:plc:b"}
		d.Spec.Contracts = append(d.Spec.Contracts, v1alpha1.Contract{Name: "back", State: v1alpha1.ContractRequested})
		d.Status.Contracts = append(d.Status.Contracts, back)

		decision := Decide(&Observed{Deployment: d, Now: now, Gate: Verdict{Allowed: true, Claimed: true}, Listed: true, Evidence: &c.evidence})

		require.ElementsMatch(t, []v1alpha1.ContractStatus{{Name: "front", Phase: c.want}, back}, decision.Status.Contracts, name)
		require.Empty(t, decision.Actions, name)
		require.Equal(t, !c.evidence.OtherExecutor, meta.IsStatusConditionTrue(decision.Status.Conditions, v1alpha1.ConditionOnHold), name)
	}
}
