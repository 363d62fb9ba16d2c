package storage

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const testKeyID, testSecret = "the-key-id", "the-secret-key"

// dialLoopback refuses all other addresses.
func dialLoopback(ctx context.Context, network, address string) (net.Conn, error) {
	if a, err := netip.ParseAddrPort(address); err != nil || !a.Addr().IsLoopback() {
		return nil, errors.New("the test allows only loopback")
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

func s3Config(url string) S3Config {
	return S3Config{URL: url, AccessKeyID: testKeyID, SecretAccessKey: testSecret, Region: "us-east-1", Dial: dialLoopback}
}

func mustS3(t *testing.T, c S3Config) Backend {
	t.Helper()
	b, err := NewS3(c)
	require.NoError(t, err)
	return b
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL + "/bucket"
}

func TestParseS3URL(t *testing.T) {
	for raw, want := range map[string]string{
		"https://s3.example/bucket":             "https s3.example bucket ",
		"https://s3.example/bucket/\n":          "https s3.example bucket ",
		"http://s3.example:9000/bucket/a/b/":    "http s3.example:9000 bucket a/b/",
		"s3:http://s3.example/bucket/a":         "http s3.example bucket a/",
		"s3:s3.example/bucket":                  "https s3.example bucket ",
		"https://[2001:db8::1]:9000/bucket/a b": "https [2001:db8::1]:9000 bucket a b/",
	} {
		u, bucket, prefix, err := parseS3URL(raw)
		require.NoError(t, err, raw)
		require.Equal(t, want, strings.Join([]string{u.Scheme, u.Host, bucket, prefix}, " "))
	}
}

func TestNewS3RefusesInvalidConfiguration(t *testing.T) {
	for raw, want := range map[string]string{
		"":                                       "must start with https://",
		"s3://bucket/a":                          "must start with https://",
		"/var/backups":                           "must start with https://",
		"file:///var/backups":                    "must start with https://",
		"https://s3.example":                     "names no bucket",
		"https://s3.example/b":                   `invalid bucket name "b"`,
		"https://s3.example/bucket/../other":     `invalid prefix "../other"`,
		"https://s3.example/bucket/%2e%2e/other": `invalid prefix "../other"`,
		"https://s3.example:port/bucket":         "is malformed",
		"https://id:" + testSecret + "@s3.example/bucket": "must not contain keys",
		"https://s3.example/bucket?key=" + testSecret:     "must not contain keys",
	} {
		_, err := NewS3(s3Config(raw))
		require.ErrorIs(t, err, ErrInvalidLocation, raw)
		require.ErrorContains(t, err, want, raw)
		require.NotContains(t, err.Error(), testSecret)
	}
	// The environment's keys must not replace missing keys.
	t.Setenv("AWS_ACCESS_KEY_ID", testKeyID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", testSecret)
	_, err := NewS3(S3Config{URL: "https://s3.example/bucket", Dial: dialLoopback})
	require.ErrorContains(t, err, "requires an access key ID")
}

func TestS3ConnectsOnlyThroughDialer(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	other := serve(t, func(http.ResponseWriter, *http.Request) { requests.Add(1) })

	c := s3Config(other)
	c.Dial = func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("the address is not public")
	}
	_, err := mustS3(t, c).List(t.Context(), "index")
	require.ErrorIs(t, err, ErrUnavailable)
	require.ErrorContains(t, err, "the address is not public")

	redirect := serve(t, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, other, http.StatusTemporaryRedirect) })
	requireAllFail(t.Context(), t, mustS3(t, s3Config(redirect)), ErrUnavailable)
	require.Zero(t, requests.Load())
}

// The url names a server that does not behave like S3. It must never look like an empty location, or leak a key.
func TestOtherServerIsUnavailable(t *testing.T) {
	t.Parallel()
	for name, handler := range map[string]http.HandlerFunc{
		"not found": http.NotFound,
		"web page":  func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html></html>") },
		"endless response": func(w http.ResponseWriter, _ *http.Request) {
			for err := error(nil); err == nil; {
				_, err = w.Write(make([]byte, 1<<16))
			}
		},
		"repeats the keys": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", testKeyID, testSecret)
		},
		"repeats the keys in a header": func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Last-Modified", testKeyID) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := mustS3(t, s3Config(serve(t, handler)))
			_, loadErr := b.Load(t.Context(), "config", 0, 10)
			_, listErr := b.List(t.Context(), "snapshots")
			for _, err := range []error{loadErr, listErr} {
				require.ErrorIs(t, err, ErrUnavailable)
				require.NotContains(t, err.Error(), testKeyID)
				require.NotContains(t, err.Error(), testSecret)
			}
		})
	}
}

// A server ignores the range, or ends a response early. Neither must look like the file's content.
func TestS3RefusesPartialContent(t *testing.T) {
	t.Parallel()
	b := mustS3(t, s3Config(serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.Header().Set("Content-Length", "10")
		_, _ = io.WriteString(w, "01234")
	})))
	_, err := b.Load(t.Context(), "config", 2, 2)
	require.ErrorContains(t, err, "ignored the requested range")
	_, err = b.Load(t.Context(), "config", 0, 10)
	require.ErrorIs(t, err, ErrUnavailable)
}

func TestS3VerifiesCertificate(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	}))
	t.Cleanup(server.Close)
	c := s3Config(server.URL + "/bucket")
	_, err := mustS3(t, c).List(t.Context(), "index")
	require.ErrorContains(t, err, "certificate")
	c.RootCAs = x509.NewCertPool()
	c.RootCAs.AddCert(server.Certificate())
	_, err = mustS3(t, c).List(t.Context(), "index")
	require.NoError(t, err)
}

// Replacing parts of known words would reveal the key.
func TestS3RedactsAShortKeyOnlyAsAWholeWord(t *testing.T) {
	got := matchKeys("e", testSecret).ReplaceAllString("refused e, 3D"+testSecret+"s", redacted)
	require.Equal(t, "refused REDACTED, 3DREDACTEDs", got)
}

func TestS3RecognizesAReadOnlyKey(t *testing.T) {
	t.Parallel()
	for _, denied := range []string{http.MethodPut, http.MethodDelete} {
		b := mustS3(t, s3Config(serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == denied {
				w.WriteHeader(http.StatusForbidden)
				fmt.Fprint(w, "<Error><Code>AccessDenied</Code></Error>")
			}
		})))
		require.ErrorIs(t, CheckWritable(t.Context(), b), ErrReadOnly, denied)
	}
}
