//go:build e2e

package guests

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// ttl is the lifetime of the test's EphemeralInfra. The test backdates the record so that the
// deadline comes sooner. On the first attempt, the deadline is leftAtFirst away.
// Once the guest runs, a test has at least leftAtLast to edit the record.
const (
	ttl         = 120 * time.Second
	leftAtFirst = 30 * time.Second
	leftAtLast  = 5 * time.Second
)

func ephemeralInfras() typed.EphemeralInfraInterface {
	return plane.Admin().Infra.SocialwebV1alpha1().EphemeralInfras()
}

// nearDeadline returns a running EphemeralInfra whose deadline is near, and its record. It writes the record directly,
// with a backdated createdAt. If the guest is not ready in time, it retries with more time.
func nearDeadline(t *testing.T) (*v1alpha1.EphemeralInfra, map[string]any) {
	t.Helper()
	alice := plane.Account(t, requesterAccount)
	for left := leftAtFirst; ; left *= 2 {
		if left > ttl {
			t.Fatalf("no guest within %s", ttl)
		}
		name := harness.Name(t)
		record := map[string]any{
			"createdAt":  time.Now().Add(left - ttl).UTC().Format("2006-01-02T15:04:05.000Z"),
			"ttlSeconds": int(ttl / time.Second),
			"contracts":  []any{map[string]any{"name": "web", "state": "requested"}},
		}
		alice.Put(t, harness.EphemeralInfraCollection, name, record)
		o := harness.Await(t, ephemeralInfras().Watch, name, func(o *v1alpha1.EphemeralInfra) error {
			if !late(o) && o.Status.Phase != v1alpha1.PhaseDeployed {
				return fmt.Errorf("phase = %s, contracts = %s; want Deployed", o.Status.Phase, o.Status.Contracts)
			}
			return nil
		})
		if !late(o) && time.Until(o.Status.ExpiresAt.Time) > leftAtLast {
			return o, record
		}
	}
}

// When an EphemeralInfra reaches its deadline, its guest must end. The object
// and its record must then be deleted.
func TestEphemeralEnd(t *testing.T) {
	t.Parallel()
	install(t)
	alice := plane.Account(t, requesterAccount)
	o, _ := nearDeadline(t)
	c, err := plane.Admin().Infra.SocialwebV1alpha1().ComputeContracts().Get(t.Context(), "einfra-"+o.Name+"-web", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	gone(t, func(ctx context.Context) error {
		_, err := ephemeralInfras().Get(ctx, o.Name, metav1.GetOptions{ResourceVersion: "0"})
		return err
	})
	if time.Now().Before(o.Status.ExpiresAt.Time) {
		t.Errorf("the EphemeralInfra was deleted before its deadline %s", o.Status.ExpiresAt)
	}
	noGuest(t, c)
	if r, err := alice.Get(t.Context(), harness.EphemeralInfraCollection, o.Name); err != nil || r != nil {
		t.Errorf("record = %v, %v; want it to be deleted", r, err)
	}
}

// Another client extends a running job, whose guest must outlive the old deadline. Meanwhile, the guest of
// an Infra that names no onPowerOff powers itself off, and must start again with its files.
func TestGuestsEndOnlyOnRequest(t *testing.T) {
	t.Parallel()
	install(t)
	job, record := nearDeadline(t)
	record["ttlSeconds"] = 3600
	plane.Account(t, requesterAccount).Put(t, harness.EphemeralInfraCollection, job.Name, record)

	ed, plain := editor(t), plane.Infra(t, requested("web"))
	ed.Run(t, "wait", "infra/"+plain, "--for=condition=Ready", "--timeout=2m")
	ed.Run(t, "infra", "exec", plain, "--", "sh", "-c", "echo mine >kept; setsid sh -c 'sleep 1; poweroff' >/dev/null 2>&1 </dev/null &")
	ed.Run(t, "wait", "infra/"+plain, "--for=condition=GuestStopped", "--timeout=2m")
	ed.Run(t, "infra", "start", plain)
	require.Equal(t, "mine", strings.TrimSpace(ed.Run(t, "infra", "exec", plain, "--", "cat", "kept")))
	require.Empty(t, ed.Run(t, "get", "infra", plain, "-o", "jsonpath={.spec.contracts[0].onPowerOff}"))

	time.Sleep(time.Until(job.Status.ExpiresAt.Add(3 * time.Second))) // Only time can show that nothing happens.
	extended, err := ephemeralInfras().Get(t.Context(), job.Name, metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, time.Hour, extended.Status.ExpiresAt.Sub(extended.CreationTimestamp.Time))
	require.Equal(t, v1alpha1.PhaseDeployed, extended.Status.Phase)
	ed.Run(t, "infra", "exec", "einf/"+job.Name, "--", "true")
	ed.Run(t, "delete", "einf", job.Name)
}

// late reports whether the deadline has already passed.
func late(o *v1alpha1.EphemeralInfra) bool {
	return o.Status.EndedAt != nil || o.DeletionTimestamp != nil || meta.IsStatusConditionTrue(o.Status.Conditions, v1alpha1.ConditionExpiredAtFirstSight)
}

// In this test, a guest powers itself off before the deadline. Its contract and its EphemeralInfra
// must complete early. The guest's log must still be readable afterwards.
func TestPowerOffCompletes(t *testing.T) {
	t.Parallel()
	install(t)
	ed, name := editor(t), harness.Name(t)
	ed.RunIn(t, `apiVersion: socialweb.computer/v1alpha1
kind: EphemeralInfra
metadata: {name: `+name+`}
spec:
  private: true
  ttlSecondsAfterFinished: 3600
  contracts:
  - name: job
    state: Requested
    userData: |
      #!/bin/sh
      echo "the work is done"
      poweroff
`, "apply", "-f", "-")
	o := harness.Await(t, ephemeralInfras().Watch, name, func(o *v1alpha1.EphemeralInfra) error {
		if o.Status.EndedAt == nil {
			return fmt.Errorf("phase = %s, contracts = %s; want it to have ended", o.Status.Phase, o.Status.Contracts)
		}
		return nil
	})
	if o.Status.EndReason != v1alpha1.EndedComplete || !o.Status.EndedAt.Before(o.Status.ExpiresAt) {
		t.Errorf("ended at %s (%s), the deadline is %s", o.Status.EndedAt, o.Status.EndReason, o.Status.ExpiresAt)
	}
	c, err := plane.Admin().Infra.SocialwebV1alpha1().ComputeContracts().Get(t.Context(), "einfra-"+name+"-job", metav1.GetOptions{})
	if err != nil || c.Status.Phase != v1alpha1.ComputeReleased || c.Status.ExitCode == nil || *c.Status.ExitCode != 0 {
		t.Fatalf("ComputeContract: got %v, %+v; want Released with exit code 0", err, c)
	}
	noGuest(t, c)
	if log := ed.Run(t, "infra", "logs", "einf/"+name, "job"); !strings.Contains(log, "the work is done\n") {
		t.Errorf("log = %q, want the script's output", log)
	}
	ed.Run(t, "delete", "einf", name)
}
