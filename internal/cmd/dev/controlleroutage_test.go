package dev_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	testclock "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// cached holds the options for a Get request that reads from the watch cache and does not contact
// the PDS.
var cached = metav1.GetOptions{ResourceVersion: "0"}

// In this test, an EphemeralInfra reaches its deadline during a PDS outage. The controller must
// immediately set status.endedAt and release the contract. That timestamp must not change later.
// When the PDS recovers, the object and its record must be deleted.
func TestDeadlineDuringPDSOutage(t *testing.T) {
	clk := testclock.NewFakeClock(time.Now())
	proxy, d := behindProxy(t, testdev.Options{Controller: true, Deadlines: clk})
	l := lifecycle{t, d.Client.SocialwebV1alpha1()}
	jobs := l.api.EphemeralInfras()
	l.runningJob(clk)
	state := func(ctx context.Context) (*v1alpha1.EphemeralInfra, error) { return jobs.Get(ctx, "job", cached) }

	proxy.SetStreams(testproxy.StreamCut)
	proxy.Set(testproxy.Fault{Kind: testproxy.Refused})
	var ended *v1alpha1.EphemeralInfra
	eventually(t, "status.endedAt", func(ctx context.Context) (done bool, err error) {
		clk.Step(time.Minute) // repeat the step, in case the timer was set after the previous one
		ended, err = state(ctx)
		return err == nil && ended.Status.EndedAt != nil, err
	})
	if ended.Status.EndReason != v1alpha1.EndedDeadline || ended.Status.Phase != v1alpha1.PhaseEnding {
		t.Errorf("status = %+v, want the phase Ending because of the deadline", ended.Status)
	}
	soon(t, clk, "release", func(context.Context) (bool, error) { return l.contracts()[0].Spec.Release, nil })
	l.fulfil("einfra-job-run", `{"phase":"Released"}`)
	soon(t, clk, "Released", func(ctx context.Context) (bool, error) {
		got, err := state(ctx)
		return err == nil && got.Status.Contracts[0].Phase == v1alpha1.ContractPhaseReleased, err
	})
	if got, err := state(t.Context()); err != nil || !got.Status.EndedAt.Equal(ended.Status.EndedAt) {
		t.Errorf("got %+v, %v, want an unchanged endedAt", got, err)
	}

	proxy.Clear()
	proxy.SetStreams(testproxy.StreamPass)
	eventually(t, "the deletion of the EphemeralInfra", func(ctx context.Context) (bool, error) {
		clk.Step(time.Minute) // the controller's retries also use this clock
		_, err := jobs.Get(ctx, "job", metav1.GetOptions{})
		return apierrors.IsNotFound(err), nil
	})
	if rec, err := d.Repo.GetRecord(t.Context(), atproto.Key{Collection: "computer.socialweb.ephemeralInfra", RKey: "job"}); !errors.Is(err, atproto.ErrRecordNotFound) {
		t.Errorf("record = %+v, %v, want ErrRecordNotFound", rec, err)
	}
	if all := l.contracts(); len(all) > 0 {
		t.Errorf("ComputeContracts = %v, want none", all)
	}
}

// Another client extends a job in time, but the PDS limits the server's requests until after the old
// deadline. The job must continue, whether the server reports that limit or answers with a stale object.
func TestExtensionDuringRateLimit(t *testing.T) {
	for _, staleReads := range []v1alpha1.StaleReadsPolicy{v1alpha1.StaleReadsDeny, v1alpha1.StaleReadsAllow} {
		t.Run(string(staleReads), func(t *testing.T) {
			clk, pds := testclock.NewFakeClock(time.Now()), testpds.StartDev(t, testpds.Options{})
			proxy, d := behindProxy(t, testdev.Options{Controller: true, Deadlines: clk, PDS: pds})
			l := lifecycle{t, d.Client.SocialwebV1alpha1()}
			policy := fmt.Appendf(nil, `{"spec":{"staleReads":%q}}`, staleReads)
			repo, err := l.api.AtprotoRepos().Patch(t.Context(), "default", types.MergePatchType, policy, metav1.PatchOptions{})
			require.NoError(t, err)
			eventually(t, "the policy to apply", func(ctx context.Context) (bool, error) {
				got, err := l.api.AtprotoRepos().Get(ctx, "default", metav1.GetOptions{})
				return err == nil && got.Status.ObservedGeneration == repo.Generation && meta.IsStatusConditionTrue(got.Status.Conditions, v1alpha1.ConditionReady), err
			})
			job := l.runningJob(clk)

			proxy.SetStreams(testproxy.StreamCut)
			proxy.Set(testproxy.Fault{Kind: testproxy.Status429, Reset: time.Second})
			_, err = pds.Clients()["alice"].Edit(t.Context(), lexicons.EphemeralInfra, "job", func(record map[string]any) { record["ttlSeconds"] = 3600 })
			require.NoError(t, err)
			clk.SetTime(job.Status.ExpiresAt.Time)
			for range 20 { // Only time can show that nothing happens.
				clk.Step(time.Second)
				time.Sleep(100 * time.Millisecond)
			}

			proxy.Clear()
			proxy.SetStreams(testproxy.StreamPass)
			eventually(t, "the extension", func(ctx context.Context) (bool, error) {
				job, err = l.api.EphemeralInfras().Get(ctx, "job", metav1.GetOptions{})
				return err == nil && *job.Spec.TTLSeconds == 3600, err
			})
			require.Nil(t, job.Status.EndedAt)
			require.Equal(t, time.Hour, job.Status.ExpiresAt.Sub(job.CreationTimestamp.Time))
			require.False(t, l.contracts()[0].Spec.Release)
		})
	}
}

// runningJob creates the EphemeralInfra "job" with a deadline in two minutes, and waits until it is Deployed.
func (l lifecycle) runningJob(clk *testclock.FakeClock) *v1alpha1.EphemeralInfra {
	l.Helper()
	job := &v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: "job"}}
	job.Spec.TTLSeconds = ptr.To[int32](120)
	job.Spec.EndWhen = v1alpha1.EndDeadline
	job.Spec.Contracts = []v1alpha1.Contract{{Name: "run", State: v1alpha1.ContractRequested}}
	_, err := l.api.EphemeralInfras().Create(l.Context(), job, metav1.CreateOptions{})
	require.NoError(l, err)
	soon(l.T, clk, "request", func(context.Context) (bool, error) { return len(l.contracts()) == 1, nil })
	l.fulfil("einfra-job-run", `{"phase":"Requesting"}`)
	l.fulfil("einfra-job-run", held)
	soon(l.T, clk, "Deployed", func(ctx context.Context) (bool, error) {
		job, err = l.api.EphemeralInfras().Get(ctx, "job", cached)
		return err == nil && job.Status.Phase == v1alpha1.PhaseDeployed, err
	})
	return job
}

// behindProxy starts a dev server that reaches its PDS through a fault-injecting proxy.
// It also starts that PDS, unless the options name one.
func behindProxy(t *testing.T, o testdev.Options) (*testproxy.Proxy, *testdev.Dev) {
	t.Helper()
	pds := o.PDS
	if pds == nil {
		pds = testpds.StartDev(t, testpds.Options{})
	}
	proxy, err := testproxy.New(pds.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = proxy.Close() }) // this also closes the server's connections
	proxied := *pds
	proxied.URL = proxy.URL()
	o.PDS = &proxied
	return proxy, testdev.Start(t, o)
}

// In this test, a user removes spec.record from a deployment, which detaches the deployment from
// its record. The record must stay unchanged, and the guest must keep running.
func TestUnboundDeploymentKeepsItsGuest(t *testing.T) {
	d := testdev.Start(t, testdev.Options{Controller: true})
	l := lifecycle{t, d.Client.SocialwebV1alpha1()}
	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
	web.Spec.Contracts = []v1alpha1.Contract{{Name: "front", State: v1alpha1.ContractRequested}}
	if _, err := l.api.Infras().Create(t.Context(), web, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "request", func(context.Context) (bool, error) { return len(l.contracts()) == 1, nil })
	l.fulfil("infra-web-front", held)
	l.phase("web", v1alpha1.PhaseDeployed, v1alpha1.ContractPhaseDeployed)
	uid := l.contracts()[0].UID

	l.patch("web", `{"spec":{"record":null,"description":"private now"}}`)
	eventually(t, "the controller to observe the change", func(ctx context.Context) (bool, error) {
		got, err := l.api.Infras().Get(ctx, "web", metav1.GetOptions{})
		return err == nil && got.Status.ObservedGeneration == got.Generation, err
	})
	l.phase("web", v1alpha1.PhaseDeployed, v1alpha1.ContractPhaseDeployed)
	if all := l.contracts(); len(all) != 1 || all[0].UID != uid || all[0].Spec.Release {
		t.Errorf("ComputeContracts = %v, want the original one, not released", all)
	}
	rec, err := d.Repo.GetRecord(t.Context(), atproto.Key{Collection: "computer.socialweb.infra", RKey: "web"})
	if err != nil || rec.Value["description"] == "private now" {
		t.Errorf("record = %+v, %v, want it unchanged", rec, err)
	}
}
