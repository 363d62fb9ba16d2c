package setup

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/kcp/endpoint"
)

const (
	// probeWorkspace is the name of a workspace that does not exist, so a probe cannot read any
	// objects.
	probeWorkspace = "kcp-init-probe"
	// probeTimeout limits each probe request.
	probeTimeout = 15 * time.Second
)

// CheckShardEndpoint runs only Init's checks of the URLs. It does not contact kcp.
func CheckShardEndpoint(ctx context.Context, o Options) (*Report, error) {
	r := &Report{}
	return r, o.checkShardEndpoint(ctx, r)
}

// checkShardEndpoint probes the shard endpoint, first without credentials and then as a shard.
func (o *Options) checkShardEndpoint(ctx context.Context, r *Report) error {
	if err := o.checkAnonymous(ctx, r); err != nil {
		return err
	}
	return o.checkShardCertificate(ctx, r)
}

// checkAnonymous probes the shard endpoint without credentials. The endpoint must be reachable,
// present a trusted certificate, and reject the request. The rejection must contain one of the
// causes that package endpoint defines, because only such a cause proves that the response came
// from this server.
func (o *Options) checkAnonymous(ctx context.Context, r *Report) error {
	client, err := o.probeClient(nil)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	for _, u := range o.URLs {
		if err := o.probeAnonymously(ctx, client, u, r); err != nil {
			return err
		}
	}
	return nil
}

// probeClient returns a client that presents clientCert, or no credentials if clientCert is nil. It
// trusts CABundle, or the CAs in Config if CABundle is empty.
func (o *Options) probeClient(clientCert *tls.Certificate) (*http.Client, error) {
	pem := o.CABundle
	if len(pem) == 0 {
		files := rest.CopyConfig(o.Config)
		if err := rest.LoadTLSFiles(files); err != nil {
			return nil, fmt.Errorf("CA bundle for --url: %w", err)
		}
		pem = files.CAData
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if clientCert != nil {
		config.Certificates = []tls.Certificate{*clientCert}
	}
	if len(pem) > 0 {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errors.New("the CA bundle for --url contains no certificate")
		}
	}
	return &http.Client{
		Timeout:   probeTimeout,
		Transport: &http.Transport{TLSClientConfig: config, Proxy: http.ProxyFromEnvironment},
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse // The target of a redirect is not the shard endpoint.
		},
	}, nil
}

// probeAnonymously probes one URL and adds its findings to r. It returns an error only if ctx is
// done.
func (o *Options) probeAnonymously(ctx context.Context, client *http.Client, base string, r *Report) error {
	a, err := probe(ctx, client, base+"/clusters/"+probeWorkspace+groupPath)
	if err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if wantsCertificate(err) {
			o.reportUnidentified(r, base, "clients without a certificate get no response")
			return nil
		}
		r.unknown(*unreachable(base, err)) // The shards may be able to reach a URL that this program cannot.
		return nil
	}
	switch {
	case a.code < http.StatusMultipleChoices:
		r.fault(Finding{
			fmt.Sprintf("%s accepts unauthenticated requests: it returned %s without a shard certificate", base, a.status),
			"serve with --kcp-shard-client-ca-file, and make sure that no proxy presents a shard certificate on behalf of other clients",
		})
	case a.code != http.StatusUnauthorized && a.code != http.StatusForbidden:
		r.fault(Finding{
			fmt.Sprintf("%s responds to an unauthenticated request with %s, but this server would return 401 or 403", base, a.status),
			"route the URL to this server with the path unchanged, and serve with --kcp-shard-client-ca-file and " + flagPrefix(base),
		})
	case endpoint.Cause(a.failure) == endpoint.CauseShardsOnly: // The shard endpoint correctly rejected the request.
	case pathOf(base) != "" && a.failure != nil && strings.Contains(a.failure.Message, fmt.Sprintf("path %q", pathOf(base)+"/clusters/"+probeWorkspace+groupPath)):
		r.fault(Finding{
			base + " points to a Kubernetes API server that has no shard endpoint there: its RBAC treats the URL as an ordinary path",
			"if it is this server, serve with --kcp-shard-client-ca-file and " + flagPrefix(base) + ", or use the server's current prefix in --url; if it is kcp, route the path to this server",
		})
	default:
		o.reportUnidentified(r, base, "unauthenticated requests are correctly rejected, but the response does not identify this server: "+a.status)
	}
	return nil
}

// reportUnidentified reports an inconclusive result after an anonymous probe has failed to identify
// the shard endpoint. It reports nothing if there is a shard certificate, because the probe with
// that certificate gives a definite result.
func (o *Options) reportUnidentified(r *Report, base, why string) {
	if o.ShardCertificate == nil {
		r.unknown(Finding{
			fmt.Sprintf("cannot determine whether this server's shard endpoint is at %s: %s", base, why),
			"a proxy may be terminating TLS, or serve has a different --kcp-path-prefix or no --kcp-shard-client-ca-file. " +
				"Rerun with a shard certificate to find out",
		})
	}
}

// pathOf returns the path of a URL, or "" if it has none.
func pathOf(base string) string {
	u, err := url.Parse(base)
	if err != nil {
		return ""
	}
	return u.EscapedPath()
}

// flagPrefix returns the server flag that makes the shard endpoint available at the given URL,
// assuming that no proxy rewrites the path.
func flagPrefix(base string) string { return fmt.Sprintf("--kcp-path-prefix=%q", pathOf(base)) }

// wantsCertificate reports whether the TLS handshake failed because the server requires a client
// certificate.
func wantsCertificate(err error) bool {
	return strings.Contains(err.Error(), "tls: certificate required") || strings.Contains(err.Error(), "tls: bad certificate")
}

// unreachable diagnoses a probe that got no response.
func unreachable(base string, err error) *Finding {
	var unknown x509.UnknownAuthorityError
	var hostname x509.HostnameError
	switch {
	case errors.As(err, &unknown):
		return &Finding{
			base + " has a certificate signed by an unknown authority",
			"pass its CA bundle with --url-ca-file, and to each shard with --shard-virtual-workspace-ca-file",
		}
	case errors.As(err, &hostname):
		return &Finding{fmt.Sprintf("%s has a certificate for other names: %v", base, hostname),
			"issue a certificate for the host in --url"}
	}
	return &Finding{
		fmt.Sprintf("%s is unreachable from here: %v", base, err),
		"check from the shards' network; a shard that cannot reach this server returns 502 for these kinds",
	}
}
