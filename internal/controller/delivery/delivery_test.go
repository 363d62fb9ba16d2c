package delivery

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestKeys(t *testing.T) {
	w := newWorld(t)
	list := func(keys ...string) {
		w.d.Spec.Contracts[0].SSHAuthorizedKeys = keys
		w.restart()
		w.settle()
	}
	expect := func(why, reason string, keys ...string) {
		t.Helper()
		require.Equal(t, keys, w.web.keys.Lines, why)
		require.Equal(t, reason, w.web.reason(v1alpha1.ConditionKeysCurrent), why)
	}
	list("laptop")
	require.Zero(t, w.web.logins, "an unchanged guest costs no login")

	w.d.Spec.Approvals = []v1alpha1.ContractApproval{{Contract: "web", SSHKeys: map[string]metav1.MicroTime{compute.KeyDigest("phone"): {Time: w.clock.Now()}}}}
	list("laptop", "phone", "stranger")
	expect("only the approved key is added", v1alpha1.ReasonNotApproved, "laptop", "phone")
	list("laptop")
	expect("the list equals the original one again", v1alpha1.ReasonDelivered, "laptop")
	list("laptop", "phone")
	expect("an approval applies once", v1alpha1.ReasonNotApproved, "laptop")

	w.web.down, w.web.old = true, true
	list()
	expect("the guest does not answer", v1alpha1.ReasonNotDelivered, "laptop")
	w.web.down = false
	w.settle()
	expect("the agent is old", v1alpha1.ReasonAgentTooOld, "laptop")
	w.web.old = false
	w.settle()
	expect("the host has upgraded", v1alpha1.ReasonDelivered)
}

func TestAdoptedGuestStartsFromItsOwnKeys(t *testing.T) {
	w := newWorld(t)
	w.web.Status.AuthorityID, w.web.keys.Lines = "earlier", []string{"removed"}
	w.settle()
	require.Empty(t, w.web.keys.Lines)
}

func TestChangedSecret(t *testing.T) {
	for name, c := range map[string]struct {
		change       func(*world)
		want, reason string
	}{
		"arrives":       {func(*world) {}, "second", ""},
		"missing":       {func(w *world) { w.password = "" }, "first", v1alpha1.ReasonSecretMissing},
		"unbound":       {func(w *world) { w.d.Spec.Secrets = nil }, "first", ""},
		"another one":   {func(w *world) { w.d.Spec.Secrets[0].SecretRef.Name = "other" }, "first", v1alpha1.ReasonNotApproved},
		"unlisted host": {func(w *world) { w.web.Status.Winner = "did:web:stranger.example.com" }, "first", v1alpha1.ReasonNotApproved},
		"edited record": {func(w *world) { w.d.Spec.Contracts[0].BidderDIDs = []string{friend} }, "first", v1alpha1.ReasonNotApproved},
		"owner removed": {func(w *world) { w.d, w.web.OwnerReferences = nil, nil }, "first", v1alpha1.ReasonNotApproved},
		"never owned":   {func(w *world) { w.d, w.web.OwnerReferences, w.web.Labels = nil, nil, nil }, "second", ""},
		"fenced":        {func(w *world) { w.web.Status.Data = &v1alpha1.GuestDataStatus{FenceID: "1"} }, "first", ""},
		"old agent":     {func(w *world) { w.web.old = true }, "first", v1alpha1.ReasonAgentTooOld},
		"unreachable":   {func(w *world) { w.web.down = true }, "first", v1alpha1.ReasonNotDelivered},
		"adopted":       {func(w *world) { w.web.Status.AuthorityID = "earlier" }, "first", v1alpha1.ReasonNotApproved},
		"adopted and agreed": {func(w *world) {
			w.web.Status.AuthorityID, w.d.Spec.Approvals = "earlier", []v1alpha1.ContractApproval{{Contract: "web", SecretGuests: []types.UID{"web"}}}
		}, "second", ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.web.Spec.SecretsRef = &v1alpha1.SecretReference{Name: "shop"}
			w.d.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "web", SecretRef: *w.web.Spec.SecretsRef, Recipient: w.d.Spec.Contracts[0].Recipient()}}
			w.settle()
			w.settle()
			require.Equal(t, 1, w.web.logins, "an unchanged Secret is compared once")
			w.password = "second"
			c.change(w)
			w.settle()
			require.Equal(t, c.want, string(w.web.files["password"]))
			require.Equal(t, c.reason, w.web.reason(v1alpha1.ConditionSecretCurrent))
		})
	}
}

func TestSecretIsReadOnRequest(t *testing.T) {
	w := newWorld(t)
	w.web.Spec.SecretsRef = &v1alpha1.SecretReference{Name: "shop"}
	w.d.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "web", SecretRef: *w.web.Spec.SecretsRef, Recipient: w.d.Spec.Contracts[0].Recipient()}}
	w.settle()
	w.password = "second"
	for _, step := range [][2]string{{"", "first"}, {"token", "second"}} {
		w.web.Annotations = map[string]string{v1alpha1.AnnotationReadSecret: step[0]}
		_, err := w.reconciler.Reconcile(t.Context(), key{Name: "web"})
		require.NoError(t, err)
		require.Equal(t, step[1], string(w.web.files["password"]))
	}
}

func connected(t *testing.T) *world {
	w := newWorld(t)
	w.d.Spec.Connections = []v1alpha1.Connection{{From: "web", To: "db", Port: 5432}}
	for _, c := range w.d.Spec.Contracts {
		w.d.Spec.Approvals = append(w.d.Spec.Approvals, v1alpha1.ContractApproval{Contract: c.Name, Recipient: c.Recipient()})
	}
	w.settle()
	return w
}

func TestConnectionFollowsAMove(t *testing.T) {
	w := connected(t)
	target := func() string {
		w.settle()
		return w.web.table.Targets[0].Endpoint
	}
	next := w.add(1, "next", &w.d.Status.Replacements)
	next.Spec.DataRole = v1alpha1.DataStandby
	require.Equal(t, "db", target())
	require.Equal(t, []guest.Grant{{HostKey: "web", Port: 5432}}, next.table.Grants)
	w.db.Spec.DataRole, w.db.Status.Data = v1alpha1.DataFenced, &v1alpha1.GuestDataStatus{FenceID: "1"}
	require.Empty(t, target())
	require.False(t, w.db.table.Resume)
	next.Spec.DataRole = v1alpha1.DataActive
	require.Equal(t, "next", target())
	w.db.Spec.DataRole, w.db.Status.Data = v1alpha1.DataActive, nil
	require.Equal(t, "db", target(), "an abort")
	require.True(t, w.db.table.Resume)

	w.web.failures = []guest.Failure{{Target: "db", Cause: guest.BindFailed}}
	w.settle()
	require.Equal(t, v1alpha1.ReasonConnectionFailed, w.web.reason(v1alpha1.ConditionConnectionsCurrent))

	w.d.Spec.Connections, w.d.Spec.Approvals = nil, nil
	w.restart()
	w.settle()
	require.Empty(t, w.db.table.Grants, "a revocation while the requester was off")
}

func TestGuestThatRunsForItsBackupHasNoConnections(t *testing.T) {
	for _, pick := range []func(*world) *machine{func(w *world) *machine { return w.web }, func(w *world) *machine { return w.db }} {
		w := connected(t)
		w.settle()
		require.Len(t, w.db.table.Grants, 1)
		pick(w).Status.Attempt.BackupStart = &v1alpha1.BackupStart{}
		w.settle()
		require.Empty(t, w.db.table.Grants)
		require.False(t, slices.ContainsFunc(w.web.table.Targets, func(to guest.Target) bool { return to.Endpoint != "" }))
	}
}

func TestGuestFromAnEditedRecordGetsNoConnection(t *testing.T) {
	w := connected(t)
	onlyWeb := []guest.Grant{{HostKey: "web", Port: 5432}}
	w.d.Spec.Contracts[0].UserData = "#!/bin/sh"
	other := w.add(0, "other", &w.d.Status.Replacements)
	w.settle()
	require.Equal(t, onlyWeb, w.db.table.Grants)

	w.d.Spec.Contracts[0].UserData = ""
	w.settle()
	require.Equal(t, onlyWeb, w.db.table.Grants, "the edit is reverted")
	require.Equal(t, v1alpha1.ReasonNotApproved, other.reason(v1alpha1.ConditionConnectionsCurrent))

	other.Status.Winner, w.d.Spec.Approvals[0].ConnectedGuests = "did:web:stranger.example.com", []types.UID{"other"}
	w.settle()
	require.Equal(t, onlyWeb, w.db.table.Grants, "the host is not listed")
	other.Status.Winner = friend
	w.settle()
	require.Len(t, w.db.table.Grants, 2)
}

func TestDotKeysAndTheHook(t *testing.T) {
	w := newWorld(t)
	ref := v1alpha1.SecretReference{Name: "db"}
	w.d.Spec.Secrets, w.db.Spec.SecretsRef = []v1alpha1.ContractSecret{{Contract: "db", SecretRef: ref, Recipient: w.d.Spec.Contracts[1].Recipient()}}, &ref
	condition := func() metav1.Condition {
		w.settle()
		return ptr.Deref(meta.FindStatusCondition(w.db.Status.Conditions, v1alpha1.ConditionSecretCurrent), metav1.Condition{})
	}
	w.withDotKey, w.db.hook = true, guest.HookDue
	require.Empty(t, condition())
	require.Contains(t, w.db.files, ".env")
	w.db.hook = guest.HookFailed
	require.Contains(t, condition().Message, "/etc/infra/secret-changed has failed")
	w.db.hook = ""
	require.Empty(t, condition())
}
