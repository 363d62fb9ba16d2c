//go:build e2e

package contracts

import (
	"context"
	"fmt"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// In this test, the server loses all access to a repository. A patch must
// then fail with an error that states the reason, and must not be stored. Meanwhile, the record is
// edited at the PDS. After access is restored, the object must adopt those edits.
func TestConflictAccessWithdrawn(t *testing.T) {
	t.Parallel()
	bob := plane.Account(t, withdrawn)
	plane.NewRepo(t, withdrawn, bob)
	name := bound(t, withdrawn)
	before := settled(t, bob, name)
	cid := record(t, bob, name).CID

	setAccess(t, withdrawn, v1alpha1.AccessNone)
	output := plane.Kubectl(t).Fails(t, "", "patch", "infra", name, "--type=merge", "-p", `{"spec":{"description":"lost"}}`)
	for _, part := range []string{"Forbidden", withdrawn, string(v1alpha1.AccessNone)} {
		if !strings.Contains(output, part) {
			t.Errorf("the error lacks %q: %s", part, output)
		}
	}
	stored, err := infras().Get(t.Context(), name, metav1.GetOptions{ResourceVersion: "0"})
	if err != nil || stored.Spec.Description != before.Spec.Description || stored.Generation != before.Generation {
		t.Errorf("after the rejected patch: got %v, %+v; want an unchanged spec", err, stored.Spec)
	}
	if r := record(t, bob, name); r.CID != cid {
		t.Errorf("the record was written: %v", r.Value)
	}
	if _, err := bob.Edit(t.Context(), harness.InfraCollection, name, func(value map[string]any) {
		value["description"] = "the record's"
		addContract(value, "db")
	}); err != nil {
		t.Fatal(err)
	}

	setAccess(t, withdrawn, v1alpha1.AccessReadWrite)
	awaitInfra(t, name, func(o *v1alpha1.Infra) error { return declared(o, record(t, bob, name).Value) })
	if got := record(t, bob, name).Value["description"]; got != "the record's" {
		t.Errorf("the record's description = %q, want the edited one", got)
	}
}

// setAccess changes an AtprotoRepo's access, and waits until every replica enforces it.
func setAccess(t *testing.T, repo string, access v1alpha1.RepoAccess) {
	t.Helper()
	repos := plane.Admin().Infra.SocialwebV1alpha1().AtprotoRepos()
	if _, err := repos.Patch(t.Context(), repo, types.MergePatchType, fmt.Appendf(nil, `{"spec":{"access":%q}}`, access), metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
	harness.Await(t, repos.Watch, repo, func(o *v1alpha1.AtprotoRepo) error {
		if o.Status.Access != access {
			return fmt.Errorf("status.access is %s", o.Status.Access)
		}
		return nil
	})
	plane.Granted(t, repo, access)
}

// A record is edited while the server's putRecord call is in flight. The edit
// to the record wins, so the API client gets 409. The object adopts the record's declaration and
// reports SyncConflict.
//
// The edit and the call share one timeout, so the test must not queue at the PDS behind parallel tests.
func TestConflictRaced(t *testing.T) {
	carol := plane.Account(t, raced)
	proxy, err := testproxy.New(plane.PDS.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = proxy.Close() }) // An error is expected, because this cuts the server's connections.
	plane.NewRepo(t, raced, carol, func(r *v1alpha1.AtprotoRepo) { r.Spec.PDS = proxy.URL() })
	name := bound(t, raced)
	o := loseRace(t, carol, proxy, name, "the record's")
	if err := condition(o.Status.Conditions, v1alpha1.ConditionSyncConflict, metav1.ConditionTrue, v1alpha1.ReasonRecordWon); err != nil {
		t.Fatal(err)
	}
	// The next successful write clears the SyncConflict condition.
	plane.Kubectl(t).Run(t, "patch", "infra", name, "--type=merge", "-p", `{"spec":{"description":"after"}}`)
	awaitInfra(t, name, func(o *v1alpha1.Infra) error {
		return condition(o.Status.Conditions, v1alpha1.ConditionSyncConflict, metav1.ConditionFalse, v1alpha1.ReasonNoConflict)
	})
}

// loseRace edits a record while an update of its Infra is in flight. It checks that the Infra has
// the record's declaration, and returns the Infra.
func loseRace(t *testing.T, a *harness.Account, proxy *testproxy.Proxy, name, edited string) *v1alpha1.Infra {
	t.Helper()
	o := settled(t, a, name)
	var edit error
	proxy.Set(testproxy.Fault{Times: 1, Before: func() {
		_, edit = a.Edit(context.WithoutCancel(t.Context()), harness.InfraCollection, name, func(value map[string]any) { value["description"] = edited })
	}}, "com.atproto.repo.putRecord")
	o.Spec.Description = "lost"
	if _, err := infras().Update(t.Context(), o, metav1.UpdateOptions{}); !apierrors.IsConflict(err) {
		t.Errorf("the update: %v, want 409", err)
	}
	if edit != nil {
		t.Fatal(edit)
	}
	// Use a consistent read, because the cache may not reflect the conflict yet.
	o, err := infras().Get(t.Context(), name, metav1.GetOptions{})
	if err != nil {
		t.Fatal(harness.Explain(err))
	}
	r := record(t, a, name).Value
	if err := declared(o, r); err != nil || o.Spec.Description != edited {
		t.Errorf("after the conflict: description = %q, %v; want the record's declaration", o.Spec.Description, err)
	}
	return o
}
