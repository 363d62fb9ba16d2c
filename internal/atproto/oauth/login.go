package oauth

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	indigo "github.com/bluesky-social/indigo/atproto/auth/oauth"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

const (
	// addressLifetime is how long the reference PDS accepts an authorization URL that has not been
	// opened.
	addressLifetime = 5 * time.Minute
	// approvalTimeout is how long the user has to approve a login. During that time, the first
	// authorization URL expires and a second URL replaces it.
	approvalTimeout = 2 * addressLifetime
)

// LoginOptions configures Login.
type LoginOptions struct {
	// DID is the account.
	DID string
	// Resolver finds the account's PDS. Its HTTP client sends all requests.
	Resolver *atproto.DIDResolver
	// Client is the OAuth client.
	Client Client
	// Instructions for the user are written to Out. The address that the user pastes is read from
	// In, which may be nil.
	In  io.Reader
	Out io.Writer
}

// Login asks the user to approve a new session in a browser, which can run on another machine.
func Login(ctx context.Context, o LoginOptions) (*Session, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, approvalTimeout, fmt.Errorf("the login was not approved within %s: run the command again", approvalTimeout))
	defer cancel()
	id, err := o.Resolver.Resolve(ctx, o.DID)
	if err != nil {
		return nil, err
	}
	s := &Session{DID: o.DID}
	if s.PDS, err = pdsnet.NormalizeHost(id.PDSEndpoint()); err != nil {
		return nil, fmt.Errorf("the DID document of %s: %w", o.DID, err)
	}
	// indigo logs a warning for the nonce challenge that starts every login.
	defer slog.SetLogLoggerLevel(slog.SetLogLoggerLevel(slog.LevelError))
	transport := newTransport(o.Resolver.HTTP)
	app, callbacks, lifetime := &indigo.ClientApp{Client: transport.client()}, make(chan callback), confidentialLifetime
	if o.Client == (Client{}) {
		address, stop, err := serveCallback(ctx, callbacks)
		if err != nil {
			return nil, err
		}
		defer stop()
		app.Config, lifetime = new(indigo.NewLocalhostConfig(address, Scopes())), publicLifetime
	} else if app.Config, s.ClientKey, err = o.Client.config(); err != nil {
		return nil, err
	}
	server, err := discover(ctx, app.Client, s.PDS)
	if err != nil {
		return nil, fmt.Errorf("the PDS %s does not offer OAuth: use an app password, or try again later (%w)", s.PDS, err)
	}
	hint := o.DID
	if handle, err := id.DeclaredHandle(); err == nil {
		hint = handle.String()
	}
	start := func(instruction string) (*indigo.AuthRequestData, error) {
		request, err := app.SendAuthRequest(ctx, server, Scopes(), hint)
		if err != nil {
			return nil, fmt.Errorf("%s refused to start the login: check that any --client-id serves the current output of kubectl infra oauth-client, "+
				"or use an app password (%s)", s.PDS, printable.Excerpt(cmp.Or(transport.description, err.Error()), maxServerText))
		}
		fmt.Fprintf(o.Out, "%s within %.0f minutes, and approve the request:\n\n  %s?%s\n\n"+
			"If this command does not continue, paste the address of the browser's last page here, even if that page shows an error.\n",
			instruction, addressLifetime.Minutes(), server.AuthorizationEndpoint, url.Values{"client_id": {app.Config.ClientID}, "request_uri": {request.RequestURI}}.Encode())
		return request, nil
	}
	s.ExpiresAt = time.Now().Add(lifetime).UTC().Truncate(time.Second)
	if o.In != nil {
		go readCallbacks(ctx, o.In, callbacks) // A read from a terminal cannot be interrupted.
	}
	request, code, err := awaitCode(ctx, start, time.After(addressLifetime), callbacks, o.Out)
	if err != nil {
		return nil, err
	}
	granted, err := app.SendInitialTokenRequest(ctx, code, *request)
	if err != nil {
		return nil, fmt.Errorf("%s issued no tokens: run the command again (%s)", s.PDS, printable.Excerpt(cmp.Or(transport.description, err.Error()), maxServerText))
	}
	s.Issuer, s.TokenEndpoint, s.ClientID, s.DPoPKey = server.Issuer, server.TokenEndpoint, app.Config.ClientID, request.DPoPPrivateKeyMultibase
	s.Tokens = tokens{granted.AccessToken, granted.RefreshToken}
	return s, checkGrant(granted, o.DID)
}

// checkGrant returns an error unless the tokens are for the account and allow all writes.
func checkGrant(granted *indigo.TokenResponse, did string) error {
	if granted.Subject != did {
		return fmt.Errorf("you approved the login as %.256q: run the command again, and sign in as %s", granted.Subject, did)
	}
	for _, scope := range Scopes() {
		if !slices.Contains(strings.Fields(granted.Scope), scope) {
			return fmt.Errorf("the PDS did not grant the scope %s: approve all permissions, or use an app password", scope)
		}
	}
	return nil
}

// callback contains the parameters with which the authorization server redirects the browser.
type callback struct {
	url.Values
	pasted bool
}

// serveCallback listens for the browser on the loopback interface, and returns the redirect URI.
func serveCallback(ctx context.Context, callbacks chan<- callback) (address string, stop func(), err error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp4", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	server := &http.Server{ReadHeaderTimeout: atproto.DefaultTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "You can close this page and return to the terminal.")
		_ = http.NewResponseController(w).Flush() // the server may stop before this handler returns
		select {
		case callbacks <- callback{Values: r.URL.Query()}:
		case <-r.Context().Done():
		}
	})}
	go server.Serve(listener) //nolint:errcheck // Serve returns when stop closes the server
	return "http://" + listener.Addr().String() + "/callback", func() { _ = server.Close() }, nil
}

// readCallbacks reads the redirect URLs that the user pastes, one per line. It skips empty lines.
func readCallbacks(ctx context.Context, in io.Reader, callbacks chan<- callback) {
	for lines := bufio.NewScanner(in); lines.Scan(); {
		line := strings.TrimSpace(lines.Text())
		if line == "" {
			continue
		}
		_, query, _ := strings.Cut(line, "?")
		values, _ := url.ParseQuery(query) // awaitCode rejects an incomplete result
		select {
		case callbacks <- callback{values, true}:
		case <-ctx.Done():
			return
		}
	}
}

// awaitCode starts an authorization request. When the URL of that request expires, awaitCode starts
// a second request. It returns the approved request and the authorization code. The user can still
// approve the first request after its URL has expired, because an open browser page remains valid.
func awaitCode(ctx context.Context, start func(instruction string) (*indigo.AuthRequestData, error), expired <-chan time.Time,
	callbacks <-chan callback, out io.Writer,
) (*indigo.AuthRequestData, string, error) {
	first, err := start("Open this address in a browser")
	if err != nil {
		return nil, "", err
	}
	requests := map[string]*indigo.AuthRequestData{first.State: first}
	for {
		select {
		case <-ctx.Done():
			return nil, "", context.Cause(ctx)
		case <-expired:
			next, err := start("\nThe address above has expired. Unless its page is already open, open this one")
			if err != nil {
				return nil, "", err
			}
			requests[next.State] = next
		case c := <-callbacks:
			switch request := requests[c.Get("state")]; {
			case request == nil:
				if c.pasted {
					fmt.Fprintln(out, "That address does not belong to this login. Paste the whole address of the page that follows the approval.")
				}
			case c.Get("error") != "":
				return nil, "", fmt.Errorf("the login was not approved (%.100q): run the command again", c.Get("error"))
			case c.Get("iss") != request.AuthServerURL || c.Get("code") == "":
				return nil, "", errors.New("the response has no code from the account's authorization server: run the command again, and paste the whole address")
			default:
				return request, c.Get("code"), nil
			}
		}
	}
}
