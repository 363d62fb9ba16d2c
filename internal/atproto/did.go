package atproto

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/bluesky-social/indigo/atproto/identity"
	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto/didweb"
)

// DefaultPLCURL is the public did:plc directory.
const DefaultPLCURL = "https://plc.directory"

// maxDIDDocument limits the size of a DID document, in bytes.
const maxDIDDocument = 256 << 10

// DIDResolver reads DID documents (did:plc from a directory, did:web from its
// host) and resolves handles. It caches nothing.
type DIDResolver struct {
	// PLCURL is the did:plc directory. It defaults to DefaultPLCURL.
	PLCURL string
	// HTTP sends the requests and decides which addresses are allowed. It is required.
	HTTP *http.Client
	// DialDNS connects to the DNS server that resolves handles. If it is nil, the system's resolver
	// is used.
	DialDNS func(ctx context.Context, network, address string) (net.Conn, error)
}

// Resolve reads the DID document of did. It returns ErrRepoNotFound if the document does not exist,
// and ErrDirectoryUnavailable if its server gives no answer. For a did:web, the error can also match
// ErrNoWebDocument.
func (r *DIDResolver) Resolve(ctx context.Context, did string) (*identity.Identity, error) {
	d, err := syntax.ParseDID(did)
	if err != nil {
		return nil, fmt.Errorf("resolve %q: %w: %w", did, ErrBadData, err)
	}
	target, err := r.documentURL(d)
	if err != nil {
		return nil, err
	}
	var ident *identity.Identity
	b, err := r.get(ctx, target, maxDIDDocument)
	if d.Method() == "plc" && errors.Is(err, documentStatusError(http.StatusNotFound)) && !deniesDID(b, did) {
		err = fmt.Errorf("%w: something other than a directory answered that %s does not exist", ErrDirectoryUnavailable, target)
	}
	if err != nil {
		err = fmt.Errorf("DID document of %s: %w", did, err)
	} else {
		ident, err = parseDocument(did, b)
	}
	if d.Method() == "web" && deniesDocument(err) {
		err = fmt.Errorf("%w at %s (%w)", ErrNoWebDocument, target, err)
	}
	return ident, err
}

// deniesDID reports whether the body of an error comes from a did:plc directory, which names the DID in
// a JSON object. A reverse proxy also answers 404 while the directory behind it is stopped.
func deniesDID(body []byte, did string) bool {
	var denial struct{ Message string }
	return json.Unmarshal(body, &denial) == nil && strings.Contains(denial.Message, did)
}

// documentURL returns the URL of a DID document.
func (r *DIDResolver) documentURL(did syntax.DID) (string, error) {
	switch did.Method() {
	case "plc":
		plc := r.PLCURL
		if plc == "" {
			plc = DefaultPLCURL
		}
		return strings.TrimRight(plc, "/") + "/" + did.String(), nil
	case "web":
		if target, ok := didweb.DocumentURL(did); ok {
			return target, nil
		}
		return "", fmt.Errorf("resolve %s: %w: a did:web must be a host name without a path or a port", did, ErrBadData)
	}
	return "", fmt.Errorf("resolve %s: %w: DID method not supported", did, ErrBadData)
}

// ResolveHandle finds the DID of a handle. It uses DNS (the _atproto TXT record) or HTTPS
// (/.well-known/atproto-did). It then checks that the DID document lists the handle.
func (r *DIDResolver) ResolveHandle(ctx context.Context, handle string) (*identity.Identity, error) {
	h, err := syntax.ParseHandle(handle)
	if err != nil {
		return nil, fmt.Errorf("resolve handle %q: %w: %w", handle, ErrBadData, err)
	}
	h = h.Normalize()
	client := *r.HTTP
	client.CheckRedirect = nil // A handle's host can redirect. The dialer still checks each address.
	dir := identity.BaseDirectory{HTTPClient: client, UserAgent: defaultUserAgent}
	if r.DialDNS != nil {
		dir.Resolver.PreferGo, dir.Resolver.Dial = true, r.DialDNS
	}
	did, err := dir.ResolveHandle(ctx, h)
	switch {
	case errors.Is(err, identity.ErrHandleNotFound):
		return nil, fmt.Errorf("resolve handle %s: %w: %w", h, ErrRepoNotFound, err)
	case err != nil:
		return nil, fmt.Errorf("resolve handle %s: %w: %w", h, ErrUnavailable, err)
	}
	ident, err := r.Resolve(ctx, did.String())
	if err != nil {
		return nil, err
	}
	if declared, err := ident.DeclaredHandle(); err != nil || declared != h {
		return nil, fmt.Errorf("resolve handle %s: %w: the document of %s lists a different handle", h, ErrBadData, did)
	}
	ident.Handle = h
	return ident, nil
}

// get fetches a small document without following redirects. With ErrRepoNotFound, it returns the body of the error.
func (r *DIDResolver) get(ctx context.Context, target string, limit int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, http.NoBody)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBadData, err)
	}
	req.Header.Set("User-Agent", defaultUserAgent)
	resp, err := r.HTTP.Do(req)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", noAnswer(err), err)
	}
	defer func() { _ = resp.Body.Close() }()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound, http.StatusGone:
		b, _ := io.ReadAll(io.LimitReader(resp.Body, limit)) // A partial body is no denial.
		return b, fmt.Errorf("%w: %w", ErrRepoNotFound, documentStatusError(resp.StatusCode))
	default:
		return nil, fmt.Errorf("%w: %w from %s", ErrDirectoryUnavailable, documentStatusError(resp.StatusCode), req.URL.Host)
	}
	body := &limitedReader{r: resp.Body, left: limit}
	b, err := io.ReadAll(body)
	if body.failed != nil {
		return nil, fmt.Errorf("%w: %w", ErrDirectoryUnavailable, body.failed)
	}
	return b, err
}
