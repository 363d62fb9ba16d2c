package lifecycle

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestRetentionOfAJob(t *testing.T) {
	for name, tt := range map[string]struct {
		guest string
		left  time.Duration
		ttl   *int32
		kept  time.Duration
	}{
		"success":            {guest: "7:Released", left: time.Hour},
		"missed deadline":    {guest: "7:Released", left: -time.Second},
		"failure":            {guest: "7:Failed", left: time.Hour, kept: 24 * time.Hour},
		"failure with a TTL": {guest: "7:Failed", left: time.Hour, ttl: new(int32(0))},
	} {
		t.Run(name, func(t *testing.T) {
			d := infra(requested).withEntry("einfra-web-front/7").withPhase("Deployed")
			d.Kind, d.Status.ExpiresAt, d.Spec.TTLSecondsAfterFinished = KindEphemeralInfra, at(tt.left), tt.ttl
			o := &Observed{Deployment: d, Now: now, Found: map[string]*v1alpha1.ComputeContract{"front": contract(tt.guest)}}
			ends := func(got Decision) bool {
				return slices.ContainsFunc(got.Actions, func(a Action) bool { return a.Do == End })
			}
			if tt.kept > 0 {
				first := Decide(o)
				require.False(t, ends(first))
				require.WithinDuration(t, now.Add(tt.kept), first.RequeueAt, time.Second)
				d.Status, o.Now = first.Status, first.RequeueAt
			}
			require.True(t, ends(Decide(o)))
		})
	}
}

// The outcome of a job includes the contracts that have finished in an earlier reconcile.
func TestEditOfAFinishedContractFailsTheJob(t *testing.T) {
	d := infra(requested).withEntry("einfra-web-front/7").withPhase("Released")
	d.Kind, d.Spec.Contracts[0].UserData = KindEphemeralInfra, "#!/bin/sh\necho new"
	o := &Observed{Deployment: d, Now: now, Found: map[string]*v1alpha1.ComputeContract{}}
	for _, l := range Lookups(d, Verdict{Allowed: true}) {
		o.Found[l.Contract] = contract("7:Released")
	}
	failed := meta.FindStatusCondition(Decide(o).Status.Conditions, v1alpha1.ConditionFailed)
	require.NotNil(t, failed)
	require.Equal(t, "Changed", failed.Reason)
}

// A deletion of its ComputeContract also ends a guest as Released, so that phase alone proves no success.
func TestDeletedComputeContractFailsTheJob(t *testing.T) {
	d := infra(requested).withEntry("einfra-web-front/7").withPhase("Released")
	d.Kind, d.Spec.Contracts[0].UserData = KindEphemeralInfra, "#!/bin/sh"
	o := &Observed{Deployment: d, Now: now, Found: map[string]*v1alpha1.ComputeContract{"front": nil}}
	require.True(t, meta.IsStatusConditionTrue(Decide(o).Status.Conditions, v1alpha1.ConditionFailed))
}

// 05b7d33f has stored these outcomes. They stay, although no ComputeContract proves them any longer.
func TestStoredOutcomeOfAJobIsFinal(t *testing.T) {
	for outcome, stored := range map[string]string{
		"Complete Succeeded": `{"type": "Complete", "status": "True", "reason": "Succeeded", "message": "the job has succeeded"}`,
		"Failed Failed":      `{"type": "Failed", "status": "True", "reason": "Failed", "message": "these contracts have failed: front"}`,
	} {
		d := infra(requested).withPhase("Released")
		d.Kind, d.Spec.Contracts[0].UserData, d.Spec.TTLSecondsAfterFinished = KindEphemeralInfra, "#!/bin/sh\npoweroff", new(int32(3600))
		require.NoError(t, json.Unmarshal([]byte(`{"endReason": "Complete", "conditions": [`+stored+`]}`), &d.Status))
		d.Status.EndedAt, d.Status.ExpiresAt = at(-time.Minute), at(-time.Second)

		got := Decide(&Observed{Deployment: d, Now: now, Found: map[string]*v1alpha1.ComputeContract{"front": nil}})
		var outcomes []string
		for _, c := range got.Status.Conditions {
			if c.Type == "Complete" || c.Type == "Failed" {
				outcomes = append(outcomes, c.Type+" "+c.Reason)
			}
		}
		require.Equal(t, []string{outcome}, outcomes)
		require.Equal(t, outcome != "Complete Succeeded", meta.IsStatusConditionTrue(got.Status.Conditions, "Stalled"))
		require.Empty(t, got.Actions)
	}
}
