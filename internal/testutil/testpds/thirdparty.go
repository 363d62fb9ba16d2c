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
//   - putRecord returns no commit, and deleteRecord returns no body.
//   - If a record does not exist, sync.getRecord returns 404 without a proof.
func StartOther(t testing.TB, o Options) *Server {
	t.Helper()
	return StartBehind(t, o, func(pds http.Handler) http.Handler { return other{pds} })
}

// StartPlain starts the embedded PDS behind a handler that imitates millipds:
//
//   - A null swapRecord is ignored.
//   - A failed swap and the deletion of an absent record get the status 400 with plain text.
//   - If a record does not exist, repo.getRecord demands a token for the AppView.
func StartPlain(t testing.TB, o Options) *Server {
	t.Helper()
	return StartBehind(t, o, func(pds http.Handler) http.Handler { return plain{pds} })
}

// StartBehind starts the embedded PDS behind the handler that wrap returns.
func StartBehind(t testing.TB, o Options, wrap func(http.Handler) http.Handler) *Server {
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
	front := &http.Server{Handler: wrap(p.Handler())}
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

// removeSwap removes swapRecord from a request if its JSON value is to be ignored.
func removeSwap(r *http.Request, ignored func(value string) bool) {
	body, _ := io.ReadAll(r.Body) // The PDS refuses an incomplete body.
	var in map[string]json.RawMessage
	if json.Unmarshal(body, &in) == nil && ignored(string(in["swapRecord"])) {
		delete(in, "swapRecord")
		if changed, err := json.Marshal(in); err == nil {
			body = changed
		}
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
}

// answerIgnoringNull returns the PDS's response to a request from which a null swapRecord is removed.
func answerIgnoringNull(pds http.Handler, r *http.Request) (got *httptest.ResponseRecorder, out map[string]any) {
	removeSwap(r, func(value string) bool { return value == "null" })
	got = httptest.NewRecorder()
	pds.ServeHTTP(got, r)
	if err := json.Unmarshal(got.Body.Bytes(), &out); err != nil {
		return got, nil
	}
	return got, out
}

func (o other) write(w http.ResponseWriter, r *http.Request) {
	got, out := answerIgnoringNull(o.Handler, r)
	status := got.Code
	if out["error"] == "InvalidSwap" {
		status, out = http.StatusInternalServerError, map[string]any{"error": "InternalServerError", "message": "Internal Server Error"}
	}
	if strings.HasSuffix(r.URL.Path, "putRecord") {
		delete(out, "commit")
	}
	copyHeaders(w, got)
	if status == http.StatusOK && strings.HasSuffix(r.URL.Path, "deleteRecord") {
		return
	}
	writeJSON(w, status, out)
}

func copyHeaders(w http.ResponseWriter, got *httptest.ResponseRecorder) {
	for k, v := range got.Header() {
		if k != "Content-Length" {
			w.Header()[k] = v
		}
	}
}

type plain struct{ http.Handler }

// ServeHTTP implements http.Handler.
func (p plain) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	method, isRepo := strings.CutPrefix(r.URL.Path, "/xrpc/com.atproto.repo.")
	if !isRepo {
		p.Handler.ServeHTTP(w, r)
		return
	}
	got, out := answerIgnoringNull(p.Handler, r)
	switch {
	case out["error"] == "InvalidSwap":
		http.Error(w, "swapRecord did not match", http.StatusBadRequest)
	case method == "deleteRecord" && got.Code == http.StatusOK && out["commit"] == nil:
		http.Error(w, "no such record", http.StatusBadRequest)
	case out["error"] == "RecordNotFound":
		http.Error(w, "authentication required", http.StatusUnauthorized)
	default:
		copyHeaders(w, got)
		w.WriteHeader(got.Code)
		_, _ = w.Write(got.Body.Bytes()) // the client may have disconnected
	}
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

// StartWithoutSwap starts the embedded PDS behind a handler that ignores swapRecord, as cocoon does.
func StartWithoutSwap(t testing.TB, o Options) *Server {
	t.Helper()
	return StartBehind(t, o, func(pds http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			removeSwap(r, func(string) bool { return true })
			pds.ServeHTTP(w, r)
		})
	})
}
