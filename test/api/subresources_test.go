package api

import (
	"crypto/ed25519"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const contractsPath = groupPath + "/computecontracts"

// The market subresource reads and writes only market records. Each kind of error has a status code
// that a client can act on.
func TestMarketSubresource(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	const rfp = "computer.socialweb.market.requester"
	market := func(method string) string {
		return groupPath + "/atprotorepos/" + repoName + "/market/com.atproto.repo." + method
	}
	put := func(collection, rkey, swap, record string) response {
		body := `{"collection":"` + collection + `","rkey":"` + rkey + `","swapRecord":` + swap + `,"record":` + record + `}`
		return e.do(t, request{method: http.MethodPost, path: market("putRecord"), body: body})
	}
	const record = `{"$type":"computer.socialweb.market.requester","refreshedAt":"2026-11-30T03:00:00Z","termSeconds":604800}`

	first := put(rfp, "a", "null", record)
	if first.status != http.StatusOK {
		t.Fatalf("put: got %d %s, want 200", first.status, first.body)
	}
	written := decode[struct{ URI, CID string }](t, first.body)
	if want := "at://" + e.account.DID + "/" + rfp + "/a"; written.URI != want {
		t.Errorf("written at %s, want %s", written.URI, want)
	}
	read := e.must(t, request{path: market("getRecord") + "?collection=" + rfp + "&rkey=a"})
	if got := decode[struct{ CID string }](t, read.body); got.CID != written.CID {
		t.Errorf("getRecord = %s, want the written CID", read.body)
	}
	if listed := e.must(t, request{path: market("listRecords") + "?collection=" + rfp}); strings.Count(listed.body, written.CID) != 1 {
		t.Errorf("listRecords = %s, want the written CID once", listed.body)
	}
	for name, c := range map[string]struct {
		answer  response
		status  int
		message string
	}{
		"existing record":            {put(rfp, "a", "null", strings.Replace(record, "604800", "604801", 1)), http.StatusConflict, ""},
		"another collection":         {put("computer.socialweb.infra", "a", "null", `{"$type":"computer.socialweb.infra","contracts":[]}`), http.StatusForbidden, "computer.socialweb.market."},
		"read of another collection": {e.do(t, request{path: market("getRecord") + "?collection=app.bsky.actor.profile&rkey=self"}), http.StatusForbidden, "app.bsky.actor.profile"},
		"missing record":             {e.do(t, request{path: market("getRecord") + "?collection=" + rfp + "&rkey=b"}), http.StatusNotFound, "records"},
		"a bad record":               {put(rfp, "b", "null", `{"$type":"`+rfp+`","refreshedAt":"now","termSeconds":604800}`), http.StatusBadRequest, "refreshedAt"},
		"no record":                  {put(rfp, "b", "null", `null`), http.StatusBadRequest, "record"},
		"a bad key":                  {put(rfp, "a/b", "null", record), http.StatusBadRequest, "rkey"},
		"a bad swap":                 {put(rfp, "b", "7", record), http.StatusBadRequest, "swapRecord"},
		"another method":             {e.do(t, request{method: http.MethodPost, path: market("createRecord"), body: "{}"}), http.StatusBadRequest, "putRecord"},
		"by the wrong method":        {e.do(t, request{path: market("putRecord")}), http.StatusBadRequest, "POST"},
		"unknown AtprotoRepo":        {e.do(t, request{path: strings.Replace(market("listRecords"), repoName, "none", 1) + "?collection=" + rfp}), http.StatusNotFound, `"none"`},
	} {
		if c.answer.status != c.status || !strings.Contains(c.answer.body, c.message) {
			t.Errorf("%s: got %d %s, want %d containing %q", name, c.answer.status, c.answer.body, c.status, c.message)
		}
	}
	gone := e.do(t, request{method: http.MethodPost, path: market("deleteRecord"), body: `{"collection":"` + rfp + `","rkey":"a","swapRecord":"` + written.CID + `"}`})
	if gone.status != http.StatusOK {
		t.Errorf("delete: got %d %s, want 200", gone.status, gone.body)
	}
}

// createRequesting creates a ComputeContract and sets its status.attempt, as the requester does.
func (e *env) createRequesting(t *testing.T, name string) *v1alpha1.ComputeContract {
	t.Helper()
	c, err := e.client.ComputeContracts().Create(t.Context(), &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	const cid = "bafyreicmigq7g53ufukbqczd7vgyl2cc53dypuhuldeb2jscjdolgcwhju"
	c.Status.Phase = v1alpha1.ComputeRequesting
	c.Status.Attempt = &v1alpha1.ContractAttempt{
		Number: 1, Repo: repoName, DID: e.account.DID, Holder: "h", StartedAt: metav1.Now(), AuthorizedKey: "ssh-ed25519 AAAA", ReadyWithinSeconds: 60,
		RFP: v1alpha1.RecordReference{URI: "at://" + e.account.DID + "/computer.socialweb.market.rfp/" + name + "-1", CID: cid},
	}
	if c, err = e.client.ComputeContracts().UpdateStatus(t.Context(), c, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	return c
}

// The ssh subresource signs a short-lived certificate that is valid only for one contract's guest.
// Each contract has its own certificate authority.
func TestSSHSubresource(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	e.createRequesting(t, "one")
	e.createRequesting(t, "two")
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	sign := func(name, key string) response {
		return e.do(t, request{method: http.MethodPost, path: contractsPath + "/" + name + "/ssh", body: v1alpha1.SSHCertificateRequest{
			TypeMeta: metav1.TypeMeta{APIVersion: "socialweb.computer/v1alpha1", Kind: "SSHCertificateRequest"}, Spec: v1alpha1.SSHCertificateRequestSpec{PublicKey: key},
		}})
	}
	line := string(ssh.MarshalAuthorizedKey(key))
	signed := decode[v1alpha1.SSHCertificateRequest](t, sign("one", line).body).Status
	parsed, _, _, _, err := ssh.ParseAuthorizedKey([]byte(signed.Certificate))
	if err != nil {
		t.Fatalf("parse the certificate: %v; status = %+v", err, signed)
	}
	cert := parsed.(*ssh.Certificate)
	checker := ssh.CertChecker{IsUserAuthority: func(auth ssh.PublicKey) bool {
		return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(auth))) == signed.Authority
	}}
	if err := checker.CheckCert("one-1", cert); err != nil || !checker.IsUserAuthority(cert.SignatureKey) {
		t.Errorf("the certificate is invalid or from another authority: %v", err)
	}
	if err := checker.CheckCert("two-1", cert); err == nil {
		t.Error("the certificate is also valid for another contract")
	}
	if d := time.Unix(int64(cert.ValidBefore), 0).Sub(signed.ExpirationTimestamp.Time).Abs(); d > time.Second {
		t.Errorf("the certificate's expiry differs from expirationTimestamp by %s", d)
	}
	if other := decode[v1alpha1.SSHCertificateRequest](t, sign("two", "").body).Status; other.Authority == signed.Authority || other.Certificate != "" {
		t.Errorf("status for another contract = %+v, want another authority and no certificate", other)
	}
	if a := sign("one", "-----BEGIN OPENSSH PRIVATE KEY-----"); a.status != http.StatusUnprocessableEntity || strings.Contains(a.body, "BEGIN") {
		t.Errorf("a private key: got %d %s, want 422 without the key", a.status, a.body)
	}
	if a := sign("none", line); a.status != http.StatusNotFound {
		t.Errorf("no contract: got %d %s, want 404", a.status, a.body)
	}
}

// A guest's log is always served as plain text, and is deleted with its ComputeContract.
func TestLogSubresource(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	c := e.createRequesting(t, "job")
	path := contractsPath + "/job/log"
	if a := e.do(t, request{path: path}); a.status != http.StatusOK || a.body != "" {
		t.Errorf("before the first upload: got %d %s, want 200 and an empty body", a.status, a.body)
	}
	const log = "<script>alert(1)</script>\n"
	if a := e.do(t, request{method: http.MethodPut, path: path, kind: "text/plain", body: log}); a.status != http.StatusNoContent {
		t.Fatalf("put: got %d %s, want 204", a.status, a.body)
	}
	if a := e.do(t, request{path: path}); a.body != log || !strings.HasPrefix(a.header.Get("Content-Type"), "text/plain") {
		t.Errorf("got %d %q with headers %v, want the log as text/plain", a.status, a.body, a.header)
	}
	if a := e.do(t, request{method: http.MethodPut, path: path, kind: "text/plain", body: strings.Repeat("x", 1<<20+1)}); a.status != http.StatusRequestEntityTooLarge {
		t.Errorf("oversized log: got %d %s, want 413", a.status, a.body)
	}
	c.Finalizers = nil
	if _, err := e.client.ComputeContracts().Update(t.Context(), c, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := e.client.ComputeContracts().Delete(t.Context(), "job", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	if a := e.do(t, request{path: path}); a.status != http.StatusNotFound {
		t.Errorf("after the deletion: got %d %s, want 404", a.status, a.body)
	}
}
