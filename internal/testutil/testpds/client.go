package testpds

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
)

// Client is a plain XRPC client for one account. It shares no code with the API server and bypasses
// any test proxy. It logs in at the first call that requires a session.
type Client struct {
	Account
	pds string // the base URL of the PDS

	mu    sync.Mutex // guards token
	token string     // the session's access token
}

// Clients returns a client for each account, keyed by the first label of its handle.
func (s *Server) Clients() map[string]*Client {
	out := map[string]*Client{}
	for _, a := range s.Accounts {
		name, _, _ := strings.Cut(a.Handle, ".")
		out[name] = &Client{Account: a, pds: s.URL}
	}
	return out
}

// XRPCError is an error response from the PDS.
type XRPCError struct {
	// Method is the method that was called, and Status is the HTTP status code.
	Method string
	Status int
	// Name and Message come from the response body.
	Name    string `json:"error"`
	Message string `json:"message"`
}

// Error implements error.
func (e *XRPCError) Error() string {
	return fmt.Sprintf("%s: %d %s: %s", e.Method, e.Status, e.Name, e.Message)
}

// isXRPC reports whether err is an XRPCError with the given name.
func isXRPC(err error, name string) bool {
	var refused *XRPCError
	return errors.As(err, &refused) && refused.Name == name
}

// Record is a record as the PDS returns it.
type Record struct {
	// URI and CID identify the record and its version.
	URI, CID string
	// Value is the decoded JSON of the record.
	Value map[string]any
}

// Get reads a record. It returns nil if the record does not exist.
func (a *Client) Get(ctx context.Context, collection, rkey string) (*Record, error) {
	var out Record
	err := a.Query(ctx, "com.atproto.repo.getRecord", url.Values{"repo": {a.DID}, "collection": {collection}, "rkey": {rkey}}, &out)
	if isXRPC(err, "RecordNotFound") {
		return nil, nil //nolint:nilnil // nil means that the record does not exist
	}
	return &out, err
}

// URI returns the AT URI of one of the account's records.
func (a *Client) URI(collection, rkey string) string {
	return "at://" + a.DID + "/" + collection + "/" + rkey
}

// Collections lists the collections in the repository.
func (a *Client) Collections(ctx context.Context) ([]string, error) {
	var out struct{ Collections []string }
	err := a.Query(ctx, "com.atproto.repo.describeRepo", url.Values{"repo": {a.DID}}, &out)
	return out.Collections, err
}

// Put creates or overwrites a record, and returns its CID.
func (a *Client) Put(t testing.TB, collection, rkey string, value map[string]any) string {
	t.Helper()
	cid, err := a.put(t.Context(), collection, rkey, value, nil)
	if err != nil {
		t.Fatal(err)
	}
	return cid
}

// Edit applies change to the current version of a record, and returns the new CID. It retries if
// another writer changes the record at the same time.
func (a *Client) Edit(ctx context.Context, collection, rkey string, change func(value map[string]any)) (cid string, err error) {
	for {
		r, err := a.Get(ctx, collection, rkey)
		if err != nil {
			return "", err
		}
		if r == nil {
			return "", fmt.Errorf("no record %s", a.URI(collection, rkey))
		}
		change(r.Value)
		cid, err := a.put(ctx, collection, rkey, r.Value, &r.CID)
		if !isXRPC(err, "InvalidSwap") {
			return cid, err
		}
	}
}

func (a *Client) put(ctx context.Context, collection, rkey string, value map[string]any, swap *string) (string, error) {
	value["$type"] = collection
	in := map[string]any{"repo": a.DID, "collection": collection, "rkey": rkey, "record": value, "validate": false}
	if swap != nil {
		in["swapRecord"] = *swap
	}
	var out struct{ CID string }
	err := a.Procedure(ctx, "com.atproto.repo.putRecord", in, &out)
	return out.CID, err
}

// Delete deletes a record.
func (a *Client) Delete(t testing.TB, collection, rkey string) {
	t.Helper()
	in := map[string]any{"repo": a.DID, "collection": collection, "rkey": rkey}
	if err := a.Procedure(t.Context(), "com.atproto.repo.deleteRecord", in, nil); err != nil {
		t.Fatal(err)
	}
}

// Rev returns the repository's current revision.
func (a *Client) Rev(ctx context.Context) (string, error) {
	var out struct{ Rev string }
	err := a.Query(ctx, "com.atproto.sync.getLatestCommit", url.Values{"did": {a.DID}}, &out)
	return out.Rev, err
}

// Query calls a method that only reads.
func (a *Client) Query(ctx context.Context, method string, params url.Values, out any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.pds+"/xrpc/"+method+"?"+params.Encode(), http.NoBody)
	if err != nil {
		return err
	}
	return xrpc(req, method, out)
}

// Procedure calls a method with the account's session. If out is nil, the response is discarded.
func (a *Client) Procedure(ctx context.Context, method string, in, out any) error {
	token, err := a.session(ctx)
	if err != nil {
		return err
	}
	return procedure(ctx, a.pds, method, token, in, out)
}

func (a *Client) session(ctx context.Context) (string, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.token != "" {
		return a.token, nil
	}
	var out struct{ AccessJwt string }
	err := procedure(ctx, a.pds, "com.atproto.server.createSession", "", map[string]any{"identifier": a.DID, "password": a.Password}, &out)
	a.token = out.AccessJwt
	return a.token, err
}

func procedure(ctx context.Context, pds, method, token string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	if in == nil {
		body = nil
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, pds+"/xrpc/"+method, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if in != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return xrpc(req, method, out)
}

func xrpc(req *http.Request, method string, out any) error {
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // it was read
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		refused := &XRPCError{Method: method, Status: resp.StatusCode}
		if json.Unmarshal(body, refused) != nil {
			refused.Message = string(body)
		}
		return refused
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(body, out)
}
