package api

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// migrate moves the account to another PDS, and deactivates it at the old one.
func (a *account) migrate(t *testing.T, to *testpds.Server) *account {
	t.Helper()
	moved := &account{Account: testpds.Migrate(t, a.Account, a.pds, to).Account, pds: to}
	moved.login(t)
	a.must(t, "com.atproto.server.deactivateAccount", nil, record{})
	return moved
}

// After an account migrates, the server serves its objects from the new PDS. Writes go only to the
// new PDS.
func TestAccountMoves(t *testing.T) {
	t.Parallel()
	home := sharedReference(t)
	old := testpds.StartReference(t, testpds.Options{PLCURL: home.PLCURL})
	a := &account{Account: old.Accounts[0], pds: old}
	registerSecret(a.Password)
	a.login(t)
	a.createRecords(t, 310) // more records than an import handles in one batch
	s := newServer(t, old.PLCURL)
	s.credential(t, "default", repoName, a.DID, a.Password)
	e := &env{server: s, account: a}
	if _, err := e.client.AtprotoRepos().Create(t.Context(), &v1alpha1.AtprotoRepo{
		ObjectMeta: metav1.ObjectMeta{Name: repoName},
		Spec:       v1alpha1.AtprotoRepoSpec{DID: a.DID, Default: true, CredentialsRef: &v1alpha1.CredentialsReference{Name: repoName}},
	}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	e.awaitRepo(t, v1alpha1.ConditionReady, metav1.ConditionTrue)
	e.create(t, newInfra("web", "at home"))
	rev := func() string { // This call also works for a deactivated account.
		request := testhttp.Request{Path: "/xrpc/com.atproto.server.checkAccountStatus", Header: testhttp.Headers("Authorization: Bearer " + a.token)}
		got, err := testhttp.Client{HTTP: pdsClient, Server: old.URL}.Do(t.Context(), request)
		if err != nil {
			t.Fatal(err)
		}
		return decode[record](t, string(got.Body))["repoRev"].(string)
	}
	e.awaitSync(t)
	before := rev()

	moved := a.migrate(t, home)
	waitFor(t, "a list from the new PDS", func() error {
		l, err := e.client.Infras().List(t.Context(), metav1.ListOptions{})
		if err != nil {
			return err
		}
		if len(l.Items) != 311 {
			return fmt.Errorf("%d objects, want 311", len(l.Items))
		}
		r, err := e.client.AtprotoRepos().Get(t.Context(), repoName, metav1.GetOptions{})
		if err != nil || r.Status.PDS != home.URL {
			return errors.Join(err, fmt.Errorf("served from %s", r.Status.PDS))
		}
		return nil
	})
	e.must(t, request{method: http.MethodPatch, path: infras + "/web", kind: mergePatch, body: `{"spec":{"description":"moved"}}`})
	if r, _ := moved.get(t, "web"); r["description"] != "moved" {
		t.Errorf("record at the new PDS = %v, want description moved", r)
	}
	if is := rev(); is != before {
		t.Errorf("rev at the old PDS = %s, want %s", is, before)
	}
}
