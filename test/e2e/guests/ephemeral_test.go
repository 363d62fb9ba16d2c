//go:build e2e

package guests

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// ttl is the lifetime of the test's EphemeralInfra. The test backdates the record so that the
// deadline comes sooner. On the first attempt, the deadline is leftAtFirst away.
const (
	ttl         = 120 * time.Second
	leftAtFirst = 30 * time.Second
)

func ephemeralInfras() typed.EphemeralInfraInterface {
	return plane.Admin().Infra.SocialwebV1alpha1().EphemeralInfras()
}

// ACC29-EPHEMERAL-END: When an EphemeralInfra reaches its deadline, its guest must end. The object
// and its record must then be deleted. The test writes the record directly, with a backdated
// createdAt. If the guest is not ready before the deadline, the test retries with more time.
func TestEphemeralEnd(t *testing.T) {
	t.Parallel()
	install(t)
	alice := plane.Account(t, requesterAccount)
	var o *v1alpha1.EphemeralInfra
	for left := leftAtFirst; ; left *= 2 {
		if left > ttl {
			t.Fatalf("no guest within %s", ttl)
		}
		name := harness.Name(t)
		alice.Put(t, harness.EphemeralInfraCollection, name, map[string]any{
			"createdAt":  time.Now().Add(left - ttl).UTC().Format("2006-01-02T15:04:05.000Z"),
			"ttlSeconds": int(ttl / time.Second),
			"contracts":  []any{map[string]any{"name": "web", "state": "requested"}},
		})
		o = harness.Await(t, ephemeralInfras().Watch, name, func(o *v1alpha1.EphemeralInfra) error {
			if !late(o) && o.Status.Phase != v1alpha1.PhaseDeployed {
				return fmt.Errorf("phase = %s, contracts = %s; want Deployed", o.Status.Phase, o.Status.Contracts)
			}
			return nil
		})
		if !late(o) {
			break
		}
	}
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
