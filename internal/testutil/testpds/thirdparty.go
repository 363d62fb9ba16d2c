package testpds

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds"
)

// StartOther starts the embedded PDS behind a handler that imitates other PDS implementations:
// tranquil-pds, rsky and cocoon. The handler changes these behaviors, which the lexicons do not
// specify:
//
//   - A null swapRecord is ignored, so putRecord overwrites any existing record.
//   - A failed swap is reported as an internal error.
//   - putRecord returns no commit.
//   - If a record does not exist, sync.getRecord returns 404 without a proof.
func StartOther(t testing.TB, o Options) *Server {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	u := "http://localhost:" + listener.Addr().String()[strings.LastIndexByte(listener.Addr().String(), ':')+1:]
	c := devpds.Config{
		Memory: true, ListenAddr: "-", PublicURL: u,
		Limits: devpds.Limits{Enabled: o.RateLimits}, MaxBuffer: o.MaxBuffer, Backfill: o.Backfill,
	}
	for _, name := range o.accounts() {
		c.Accounts = append(c.Accounts, devpds.AccountConfig{Handle: name + ".test"})
	}
	p, err := devpds.Open(c)
	if err != nil {
		t.Fatalf("embedded PDS: %v", err)
	}
	front := &http.Server{Handler: other{p.Handler()}}
	go func() { _ = front.Serve(listener) }()
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Errorf("embedded PDS: close: %v", err)
		}
		_ = front.Close() // streams may be open
	})
	s := &Server{URL: u, PLCURL: u, AdminPassword: p.AdminPassword(), Stop: func() {}, Kill: func() {}}
	for _, a := range p.Accounts() {
		s.Accounts = append(s.Accounts, Account{Handle: a.Handle, DID: a.DID, Password: a.Password})
	}
	return s
}

type other struct{ http.Handler }

// ServeHTTP implements http.Handler.
func (o other) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch strings.TrimPrefix(r.URL.Path, "/xrpc/") {
	case "com.atproto.repo.putRecord", "com.atproto.repo.deleteRecord":
		o.write(w, r)
	case "com.atproto.sync.getRecord":
		if o.absent(r) {
			writeJSON(w, http.StatusNotFound, map[string]any{"error": "RecordNotFound", "message": "Record not found"})
			return
		}
		o.Handler.ServeHTTP(w, r)
	default:
		o.Handler.ServeHTTP(w, r)
	}
}

func (o other) write(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the client is gone
	}
	var in map[string]json.RawMessage
	if json.Unmarshal(body, &in) == nil && string(in["swapRecord"]) == "null" {
		delete(in, "swapRecord")
		if body, err = json.Marshal(in); err != nil {
			return // unreachable, because the body was valid JSON
		}
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	got := httptest.NewRecorder()
	o.Handler.ServeHTTP(got, r)
	var out map[string]any
	if err := json.Unmarshal(got.Body.Bytes(), &out); err != nil {
		out = nil
	}
	status := got.Code
	if out["error"] == "InvalidSwap" {
		status, out = http.StatusInternalServerError, map[string]any{"error": "InternalServerError", "message": "Internal Server Error"}
	}
	if strings.HasSuffix(r.URL.Path, "putRecord") {
		delete(out, "commit")
	}
	for k, v := range got.Header() {
		if k != "Content-Length" {
			w.Header()[k] = v
		}
	}
	writeJSON(w, status, out)
}

// absent reports whether a sync.getRecord request is for a missing record in an existing
// repository. The proof of absence contains no record, and therefore no $type.
func (o other) absent(r *http.Request) bool {
	got := httptest.NewRecorder()
	o.Handler.ServeHTTP(got, r)
	return got.Code == http.StatusOK && !bytes.Contains(got.Body.Bytes(), []byte("$type"))
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if data, err := json.Marshal(body); err == nil {
		_, _ = w.Write(data) // the client may have disconnected
	}
}
