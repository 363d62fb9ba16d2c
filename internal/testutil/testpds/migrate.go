package testpds

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
	"github.com/bluesky-social/indigo/atproto/atdata"
	"github.com/stretchr/testify/require"
)

// Migrate moves an account between two reference PDSes that share a directory, following atproto's
// migration guide. It creates the account at the new PDS, imports the repository, updates the DID
// document and activates the new account. The old PDS learns nothing, and keeps its copy active.
func Migrate(t testing.TB, a Account, from, to *Server) *Client {
	t.Helper()
	oldToken, err := (&Client{Account: a, pds: from.URL}).session(t.Context())
	require.NoError(t, err)
	var auth, session struct{ Token, AccessJwt string }
	const authorize = "/xrpc/com.atproto.server.getServiceAuth?aud=did:web:localhost&lxm=com.atproto.server.createAccount"
	require.NoError(t, json.Unmarshal(send(t, from.URL+authorize, oldToken, "", nil), &auth))

	a.Handle = "moved-" + a.Handle
	account := map[string]any{"handle": a.Handle, "email": "moved@example.com", "password": a.Password, "did": a.DID}
	require.NoError(t, procedure(t.Context(), to.URL, "com.atproto.server.createAccount", auth.Token, account, &session))
	moved := &Client{Account: a, pds: to.URL, token: session.AccessJwt}
	car := send(t, from.URL+"/xrpc/com.atproto.sync.getRepo?did="+a.DID, "", "", nil)
	send(t, to.URL+"/xrpc/com.atproto.repo.importRepo", moved.token, "application/vnd.ipld.car", car)

	var document map[string]any
	require.NoError(t, json.Unmarshal(send(t, to.URL+"/xrpc/com.atproto.identity.getRecommendedDidCredentials", moved.token, "", nil), &document))
	from.updateDID(t, a.DID, document)
	require.NoError(t, moved.Procedure(t.Context(), "com.atproto.server.activateAccount", nil, nil))
	return moved
}

// updateDID signs a did:plc operation with the PDS's rotation key, and submits the operation.
func (s *Server) updateDID(t testing.TB, did string, op map[string]any) {
	t.Helper()
	var log []struct{ CID string }
	require.NoError(t, json.Unmarshal(send(t, s.PLCURL+"/"+did+"/log/audit", "", "", nil), &log))
	op["type"] = "plc_operation"
	op["prev"] = log[len(log)-1].CID
	unsigned, err := atdata.MarshalCBOR(op)
	require.NoError(t, err)
	signature, err := s.rotationKey(t).HashAndSign(unsigned)
	require.NoError(t, err)
	op["sig"] = base64.RawURLEncoding.EncodeToString(signature)
	signed, err := json.Marshal(op)
	require.NoError(t, err)
	send(t, s.PLCURL+"/"+did, "", "application/json", signed)
}

func (s *Server) rotationKey(t testing.TB) *atcrypto.PrivateKeyK256 {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(s.DataDir, "state.json"))
	require.NoError(t, err)
	var state struct{ RotationKey string }
	require.NoError(t, json.Unmarshal(data, &state))
	raw, err := hex.DecodeString(state.RotationKey)
	require.NoError(t, err)
	key, err := atcrypto.ParsePrivateBytesK256(raw)
	require.NoError(t, err)
	return key
}

// send makes a POST request if there is a body, and otherwise a GET request. It returns the response body.
func send(t testing.TB, address, token, contentType string, body []byte) []byte {
	t.Helper()
	method := http.MethodGet
	if body != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(t.Context(), method, address, bytes.NewReader(body))
	require.NoError(t, err)
	req.Close = true
	req.Header.Set("Content-Type", contentType)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close() //nolint:errcheck // it is only read
	out, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode, "%s %s: %s", method, address, out)
	return out
}
