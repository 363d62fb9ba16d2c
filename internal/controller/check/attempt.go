package check

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	defaultTimeoutSeconds = 5
	maxHeaderBytes        = 64 << 10
	maxRedirects          = 10
)

// Guest is a connection to a guest. [client.Client] documents its methods.
type Guest interface {
	ExitCode(ctx context.Context, args []string) (int, error)
	CheckProject(ctx context.Context) (int, *projectreport.Report, error)
	DialPort(ctx context.Context, port int) (net.Conn, error)
	Reporter
	guestlogin.Conn
}

// Attempt runs a check once, and returns nil if it passes. An error contains no text from the guest.
func Attempt(ctx context.Context, guest Guest, check *v1alpha1.Check) error {
	timeout := seconds(cmp.Or(check.TimeoutSeconds, defaultTimeoutSeconds))
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := errUnknownKind
	switch {
	case check.Exec != nil:
		err = execute(ctx, guest, check.Exec)
	case check.HTTPGet != nil:
		err = get(ctx, guest, check.HTTPGet)
	case check.TCPSocket != nil:
		err = connect(ctx, guest, check.TCPSocket)
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%w after %s", errTimeout, timeout)
	case errors.Is(err, client.ErrUnreachable) || guestlogin.Ended(guest):
		return errDisconnected
	case errors.Is(err, client.ErrPortClosed):
		return errRefused
	case errors.Is(err, client.ErrPaused):
		return errPaused
	case errors.Is(err, client.ErrRefused):
		return errShellOutput
	}
	return err
}

func execute(ctx context.Context, guest Guest, check *v1alpha1.ExecCheck) error {
	switch code, err := guest.ExitCode(ctx, check.Command); {
	case err != nil || code == 0:
		return err
	case code == 127:
		return fmt.Errorf("exit code %d (command not found)", code)
	default:
		return fmt.Errorf("exit code %d", code)
	}
}

func connect(ctx context.Context, guest Guest, check *v1alpha1.TCPSocketCheck) error {
	conn, err := guest.DialPort(ctx, int(check.Port))
	if err != nil {
		return err
	}
	return conn.Close()
}

// get follows the redirects that stay on the checked server, as a browser would.
func get(ctx context.Context, guest Guest, check *v1alpha1.HTTPGetCheck) error {
	address := fmt.Sprintf("%s://localhost:%d%s", cmp.Or(check.Scheme, "http"), check.Port, check.Path)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return errUnknownKind // The API server has validated the path.
	}
	for _, header := range check.HTTPHeaders {
		request.Header.Add(header.Name, header.Value)
	}
	for name, value := range map[string]string{"User-Agent": "infra-check", "Accept": "*/*"} {
		if request.Header[name] == nil {
			request.Header.Set(name, value)
		}
	}
	request.Host = cmp.Or(request.Header.Get("Host"), request.Host)
	request.URL.Host = request.Host
	cookies, _ := cookiejar.New(nil) // it never fails
	for redirects := 0; redirects <= maxRedirects; redirects++ {
		response, err := fetch(ctx, guest, check.Port, request, cookies) //nolint:bodyclose // the connection is closed
		if err != nil {
			return err
		}
		code := response.StatusCode
		if asksForLogin := code == http.StatusUnauthorized || code == http.StatusForbidden; asksForLogin && redirects > 0 {
			return nil
		}
		if code >= http.StatusBadRequest {
			return fmt.Errorf("HTTP status %d", code)
		}
		next, err := response.Location()
		if code < http.StatusMultipleChoices || err != nil || origin(next) != origin(request.URL) {
			return nil //nolint:nilerr // a redirect without a valid location leads elsewhere
		}
		request.URL = next
	}
	return errRedirects
}

func origin(u *url.URL) [3]string {
	return [3]string{u.Scheme, strings.ToLower(u.Hostname()), cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])}
}

// fetch sends a request on a new connection, and reads only the response's headers.
func fetch(ctx context.Context, guest Guest, port int32, request *http.Request, cookies http.CookieJar) (*http.Response, error) {
	request = request.Clone(ctx)
	for _, cookie := range cookies.Cookies(request.URL) {
		request.AddCookie(cookie)
	}
	conn, err := guest.DialPort(ctx, int(port))
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // the result is known
	if request.URL.Scheme == "https" {
		conn = tls.Client(conn, &tls.Config{ServerName: request.URL.Hostname(), InsecureSkipVerify: true}) //nolint:gosec // SSH has authenticated the guest
	}
	result := make(chan *http.Response, 1)
	go func() { result <- exchange(conn, request) }() //nolint:bodyclose // it returns when the connection is closed
	select {
	case response := <-result:
		if response == nil {
			return nil, errNoResponse
		}
		cookies.SetCookies(request.URL, response.Cookies())
		return response, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// exchange returns nil unless the response is valid. It does not use an http.Transport, which logs what a server sends out of turn.
func exchange(conn net.Conn, request *http.Request) *http.Response {
	request.Close = true
	_ = request.Write(conn) // a server may answer without reading the request
	headers := bufio.NewReader(io.LimitReader(conn, maxHeaderBytes))
	for {
		if response, err := http.ReadResponse(headers, request); err != nil || response.StatusCode >= http.StatusOK {
			return response
		}
	}
}

func seconds(n int32) time.Duration { return time.Duration(n) * time.Second }
