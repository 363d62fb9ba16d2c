package api

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
	"github.com/bluesky-social/indigo/atproto/atdata"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// send sends a request to a PDS or to the did:plc directory, acting as a user's client. It returns
// the response body.
func send(t *testing.T, method, address, token, kind string, body []byte) []byte {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, address, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", kind)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	answer, err := pdsClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close() //nolint:errcheck // only read
	out, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %d %s %v", method, address, answer.StatusCode, out, err)
	}
	return out
}

// migrate moves the account to another PDS, following atproto's migration guide. It creates the
// account there, imports the repository, updates the DID document, activates the new account and
// deactivates the old one.
func (a *account) migrate(t *testing.T, to *testpds.Server) *account {
	t.Helper()
	xrpc := func(pds, method string, query url.Values) string {
		return pds + "/xrpc/" + method + "?" + query.Encode()
	}
	var auth, session struct{ Token, AccessJwt string }
	read := func(data []byte, into any) {
		t.Helper()
		if err := json.Unmarshal(data, into); err != nil {
			t.Fatal(err)
		}
	}
	read(send(t, http.MethodGet, xrpc(a.pds.URL, "com.atproto.server.getServiceAuth", url.Values{"aud": {"did:web:localhost"}, "lxm": {"com.atproto.server.createAccount"}}), a.token, "", nil), &auth)
	moved := &account{Account: a.Account, pds: to}
	moved.Handle = "moved-" + a.Handle
	read(send(t, http.MethodPost, xrpc(to.URL, "com.atproto.server.createAccount", nil), auth.Token, "application/json",
		[]byte(encode(t, record{"handle": moved.Handle, "email": "moved@example.com", "password": a.Password, "did": a.DID}))), &session)
	moved.token = session.AccessJwt
	registerSecret(moved.token)
	car := a.must(t, "com.atproto.sync.getRepo", url.Values{"did": {a.DID}}, nil).raw
	send(t, http.MethodPost, xrpc(to.URL, "com.atproto.repo.importRepo", nil), moved.token, "application/vnd.ipld.car", car)
	var wanted record
	read(send(t, http.MethodGet, xrpc(to.URL, "com.atproto.identity.getRecommendedDidCredentials", nil), moved.token, "", nil), &wanted)
	a.updateDID(t, wanted)
	send(t, http.MethodPost, xrpc(to.URL, "com.atproto.server.activateAccount", nil), moved.token, "application/json", nil)
	a.must(t, "com.atproto.server.deactivateAccount", nil, record{})
	return moved
}

// updateDID signs a did:plc operation with the rotation key of the account's PDS, and submits the
// operation.
func (a *account) updateDID(t *testing.T, wanted record) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(a.pds.DataDir, "state.json"))
	if err != nil {
		t.Fatal(err)
	}
	state := decode[struct{ RotationKey string }](t, string(data))
	var raw []byte
	if _, err := fmt.Sscanf(state.RotationKey, "%x", &raw); err != nil {
		t.Fatal(err)
	}
	key, err := atcrypto.ParsePrivateBytesK256(raw)
	if err != nil {
		t.Fatal(err)
	}
	log := decode[[]struct {
		CID       string
		Operation record
	}](t, string(send(t, http.MethodGet, a.pds.PLCURL+"/"+a.DID+"/log/audit", "", "", nil)))
	last := log[len(log)-1]
	op := record{
		"type": "plc_operation", "prev": last.CID, "rotationKeys": wanted["rotationKeys"],
		"verificationMethods": wanted["verificationMethods"], "alsoKnownAs": wanted["alsoKnownAs"], "services": wanted["services"],
	}
	unsigned, err := atdata.MarshalCBOR(op)
	if err != nil {
		t.Fatal(err)
	}
	signature, err := key.HashAndSign(unsigned)
	if err != nil {
		t.Fatal(err)
	}
	op["sig"] = base64.RawURLEncoding.EncodeToString(signature)
	send(t, http.MethodPost, a.pds.PLCURL+"/"+a.DID, "", "application/json", []byte(encode(t, op)))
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
		return decode[record](t, string(send(t, http.MethodGet, old.URL+"/xrpc/com.atproto.server.checkAccountStatus", a.token, "", nil)))["repoRev"].(string)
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
