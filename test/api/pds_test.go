package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

const (
	infraCollection     = "computer.socialweb.infra"
	ephemeralCollection = "computer.socialweb.ephemeralInfra"
)

// record is a record as JSON.
type record = map[string]any

// account is a PDS account with an XRPC client that bypasses the server and the proxy.
type account struct {
	// shared is true if other tests use the same PDS.
	shared bool
	testpds.Account
	pds *testpds.Server

	mu    sync.Mutex
	token string
}

// xrpcResponse is a response from the PDS.
type xrpcResponse struct {
	status int
	body   record
	raw    []byte
}

func (a xrpcResponse) text(key string) string { s, _ := a.body[key].(string); return s }

// call makes one XRPC call. If body is nil, the call is a query.
func (a *account) call(ctx context.Context, method string, query url.Values, body any) (xrpcResponse, error) {
	r := testhttp.Request{Path: "/xrpc/" + method + "?" + query.Encode(), Body: body}
	if body != nil {
		r.Method = http.MethodPost
		a.mu.Lock()
		if a.token != "" {
			r.Header = testhttp.Headers("Authorization: Bearer " + a.token)
		}
		a.mu.Unlock()
	}
	got, err := testhttp.Client{HTTP: pdsClient, Server: a.pds.URL}.Do(ctx, r)
	if err != nil {
		return xrpcResponse{}, err
	}
	out := xrpcResponse{status: got.Status, raw: got.Body}
	_ = json.Unmarshal(out.raw, &out.body) // The body can also be a CAR file or empty.
	return out, nil
}

var pdsClient = &http.Client{Timeout: time.Minute}

// must is like call, but fails the test unless the status is 200.
func (a *account) must(t testing.TB, method string, query url.Values, body any) xrpcResponse {
	t.Helper()
	r, err := a.call(t.Context(), method, query, body)
	if err != nil {
		t.Fatalf("%s: %v", method, err)
	}
	if r.status != http.StatusOK {
		t.Fatalf("%s: got %d %s, want 200", method, r.status, r.raw)
	}
	return r
}

// login creates a session, unless the account already has one.
func (a *account) login(t testing.TB) {
	t.Helper()
	a.mu.Lock()
	open := a.token != ""
	a.mu.Unlock()
	if open {
		return
	}
	r := a.must(t, "com.atproto.server.createSession", nil, record{"identifier": a.DID, "password": a.Password})
	a.mu.Lock()
	defer a.mu.Unlock()
	a.token = r.text("accessJwt")
	registerSecret(a.token, r.text("refreshJwt"))
}

// put writes an Infra's record and returns its CID.
func (a *account) put(t testing.TB, rkey string, value record) string {
	t.Helper()
	return a.putIn(t, infraCollection, rkey, value)
}

func (a *account) putIn(t testing.TB, collection, rkey string, value record) string {
	t.Helper()
	return a.must(t, "com.atproto.repo.putRecord", nil,
		record{"repo": a.DID, "collection": collection, "rkey": rkey, "record": value, "validate": false}).text("cid")
}

// swap writes an Infra's record if the record's current CID is cid. It reports whether it wrote the
// record.
func (a *account) swap(ctx context.Context, rkey, cid string, value record) (bool, error) {
	r, err := a.call(ctx, "com.atproto.repo.putRecord", nil,
		record{"repo": a.DID, "collection": infraCollection, "rkey": rkey, "record": value, "swapRecord": cid})
	switch {
	case err != nil:
		return false, err
	case r.status == http.StatusOK:
		return true, nil
	case r.text("error") == "InvalidSwap":
		return false, nil
	}
	return false, fmt.Errorf("putRecord: %d %s", r.status, r.raw)
}

// remove deletes an Infra's record.
func (a *account) remove(t testing.TB, rkey string) {
	t.Helper()
	a.must(t, "com.atproto.repo.deleteRecord", nil, record{"repo": a.DID, "collection": infraCollection, "rkey": rkey})
}

// get reads an Infra's record. The value is nil if the record does not exist.
func (a *account) get(t testing.TB, rkey string) (value record, cid string) {
	t.Helper()
	r, err := a.read(t.Context(), infraCollection, rkey)
	if err != nil {
		t.Fatal(err)
	}
	value, _ = r.body["value"].(record)
	return value, r.text("cid")
}

// raw returns the PDS's getRecord response for an Infra's record.
func (a *account) raw(t testing.TB, rkey string) string {
	t.Helper()
	r, err := a.read(t.Context(), infraCollection, rkey)
	if err != nil {
		t.Fatal(err)
	}
	return string(r.raw)
}

func (a *account) read(ctx context.Context, collection, rkey string) (xrpcResponse, error) {
	r, err := a.call(ctx, "com.atproto.repo.getRecord", url.Values{"repo": {a.DID}, "collection": {collection}, "rkey": {rkey}}, nil)
	if err == nil && r.status != http.StatusOK && r.text("error") != "RecordNotFound" {
		err = fmt.Errorf("getRecord: %d %s", r.status, r.raw)
	}
	return r, err
}

// rev returns the repository's latest revision.
func (a *account) rev(t testing.TB) string {
	t.Helper()
	return a.must(t, "com.atproto.sync.getLatestCommit", url.Values{"did": {a.DID}}, nil).text("rev")
}

// infraRecord is a valid record with a description.
func infraRecord(description string) record {
	return record{"$type": infraCollection, "description": description, "contracts": []any{record{"name": "web", "state": "staged"}}}
}
