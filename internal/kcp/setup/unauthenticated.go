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
	// probeWorkspace is no workspace of anybody's: nothing is to be seen there.
	probeWorkspace = "kcp-init-probe"
	// probeTimeout bounds a call that a stranger makes.
	probeTimeout = 15 * time.Second
)

// CheckShardEndpoint looks at URLs alone, as Init does it. It asks no kcp.
func CheckShardEndpoint(ctx context.Context, o Options) (*Report, error) {
	r := &Report{}
	return r, o.checkDoor(ctx, r)
}

// checkDoor calls our door, as nobody and as a shard.
func (o *Options) checkDoor(ctx context.Context, r *Report) error {
	if err := o.checkStrangers(ctx, r); err != nil {
		return err
	}
	return o.checkShardCertificate(ctx, r)
}

// checkStrangers calls our door as nobody. It has to be there, with a certificate that
// the shards believe, and to refuse in its own words: another server that refuses is no
// door.
func (o *Options) checkStrangers(ctx context.Context, r *Report) error {
	client, err := o.caller(nil)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	for _, u := range o.URLs {
		if err := o.askAsStranger(ctx, client, u, r); err != nil {
			return err
		}
	}
	return nil
}

// caller of our door, with a certificate or without any identity. It believes the
// authorities alone.
func (o *Options) caller(shows *tls.Certificate) (*http.Client, error) {
	pem := o.CABundle
	if len(pem) == 0 {
		files := rest.CopyConfig(o.Config)
		if err := rest.LoadTLSFiles(files); err != nil {
			return nil, fmt.Errorf("CA bundle for --url: %w", err)
		}
		pem = files.CAData
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if shows != nil {
		config.Certificates = []tls.Certificate{*shows}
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
			return http.ErrUseLastResponse // where it leads isn't our door
		},
	}, nil
}

// askAsStranger asks one URL. An error is none of the server's.
func (o *Options) askAsStranger(ctx context.Context, client *http.Client, base string, r *Report) error {
	a, err := ask(ctx, client, base+"/clusters/"+probeWorkspace+groupPath)
	if err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if wantsCertificate(err) {
			o.notSeen(r, base, "clients without a certificate get no response")
			return nil
		}
		r.unknown(*unreachable(base, err)) // the shards may reach it where this program doesn't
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
	case endpoint.Cause(a.failure) == endpoint.CauseShardsOnly: // it is our door, and refuses
	case pathOf(base) != "" && a.failure != nil && strings.Contains(a.failure.Message, fmt.Sprintf("path %q", pathOf(base)+"/clusters/"+probeWorkspace+groupPath)):
		r.fault(Finding{
			base + " points to a Kubernetes API server that has no shard endpoint there: its RBAC treats the URL as an ordinary path",
			"if it is this server, serve with --kcp-shard-client-ca-file and " + flagPrefix(base) + ", or use the server's current prefix in --url; if it is kcp, route the path to this server",
		})
	default:
		o.notSeen(r, base, "unauthenticated requests are correctly rejected, but the response does not identify this server: "+a.status)
	}
	return nil
}

// notSeen notes that a stranger can't see our door. With a shard's certificate it is tried
// anyway.
func (o *Options) notSeen(r *Report, base, why string) {
	if o.ShardCertificate == nil {
		r.unknown(Finding{
			fmt.Sprintf("cannot determine whether this server's shard endpoint is at %s: %s", base, why),
			"a proxy may be terminating TLS, or serve has a different --kcp-path-prefix or no --kcp-shard-client-ca-file. " +
				"Rerun with a shard certificate to find out",
		})
	}
}

// pathOf a URL; "": it has none.
func pathOf(base string) string {
	u, err := url.Parse(base)
	if err != nil {
		return ""
	}
	return u.EscapedPath()
}

// flagPrefix is how this server has its door at a URL, if nothing before it changes paths.
func flagPrefix(base string) string { return fmt.Sprintf("--kcp-path-prefix=%q", pathOf(base)) }

// wantsCertificate tells whether there was no answer for want of a certificate.
func wantsCertificate(err error) bool {
	return strings.Contains(err.Error(), "tls: certificate required") || strings.Contains(err.Error(), "tls: bad certificate")
}

// unreachable tells why there was no answer.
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
