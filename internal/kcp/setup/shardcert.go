package setup

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"strings"

	"socialweb.computer/infra-apiserver/internal/kcp/endpoint"
)

// checkShardCertificate uses a shard's certificate to send a discovery request to the shard
// endpoint. No other check proves that the endpoint accepts shards. If the options contain no shard
// certificate, the result is therefore inconclusive.
func (o *Options) checkShardCertificate(ctx context.Context, r *Report) error {
	if o.ShardCertificate == nil {
		r.unknown(Finding{
			fmt.Sprintf("did not check whether %s accepts shards: no shard certificate was provided", strings.Join(o.URLs, ", ")),
			"rerun this command with --dry-run --shard-client-cert-file=FILE --shard-client-key-file=FILE, using the values of " +
				"the same flags on a shard",
		})
		return nil
	}
	client, err := o.probeClient(o.ShardCertificate)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	for _, u := range o.URLs {
		a, err := probe(ctx, client, u+"/clusters/%2A"+groupPath)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			r.unknown(Finding{
				fmt.Sprintf("cannot determine whether %s accepts shards: %v", u, err),
				"check from the shards' network",
			})
		default:
			if f := o.shardFault(u, a); f != nil {
				r.fault(*f)
			}
		}
	}
	return nil
}

// shardFault diagnoses the response to a shard's discovery request. It returns nil if the response
// is correct.
func (o *Options) shardFault(base string, a *probeResponse) *Finding {
	name, issuer := subject(o.ShardCertificate)
	names := fmt.Sprintf("--kcp-shard-allowed-names that match %q", name)
	authority := fmt.Sprintf("a --kcp-shard-client-ca-file that contains the CA %q", issuer)
	switch endpoint.Cause(a.failure) {
	case endpoint.CauseWrongPath:
		return &Finding{
			fmt.Sprintf("this server recognizes the shard %q, but its shard endpoint is not at %s", name, base),
			"serve with " + flagPrefix(base) + ", or use the server's current prefix in --url; a proxy in front of this server " +
				"must preserve the path",
		}
	case endpoint.CauseName:
		return &Finding{fmt.Sprintf("%s does not allow the shard name %q", base, name), "serve with " + names}
	case endpoint.CauseShardsOnly:
		return &Finding{
			fmt.Sprintf("%s does not accept the certificate of %q as a shard certificate", base, name),
			"serve with " + authority + ", and " + names + "; a proxy in front of this server must pass TLS through or present " +
				"such a certificate itself",
		}
	}
	switch {
	case a.code == http.StatusUnauthorized || a.code == http.StatusForbidden:
		return &Finding{
			fmt.Sprintf("%s refuses the shard %q: %s", base, name, a.status),
			"serve with " + authority + ", " + names + ", and " + flagPrefix(base) + "; a proxy in front of this server must " +
				"pass TLS through or present such a certificate itself",
		}
	case a.code != http.StatusOK:
		return &Finding{
			fmt.Sprintf("%s responds to a shard's discovery request with %s", base, a.status),
			"route the URL to this server with the path unchanged; see the server's log for details",
		}
	case !a.kinds:
		return &Finding{
			base + " responds to a shard's discovery request with something other than this API",
			"route the URL to this server with the path unchanged",
		}
	}
	return nil
}

// subject returns the common names of a certificate's subject and issuer.
func subject(c *tls.Certificate) (name, issuer string) {
	leaf, err := x509.ParseCertificate(c.Certificate[0])
	if err != nil {
		return "", ""
	}
	return leaf.Subject.CommonName, leaf.Issuer.CommonName
}
