package filters

import (
	"crypto/x509"
	"errors"
	"net/http"
	"path"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	x509request "k8s.io/apiserver/pkg/authentication/request/x509"
	"k8s.io/apiserver/pkg/authentication/user"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/apiserver/pkg/server/dynamiccertificates"

	"socialweb.computer/infra-apiserver/internal/kcp/endpoint"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// Shards lets kcp's shards in. kcp has authenticated and authorized what comes over
// a shard's certificate, and for the workspace in the path alone; so nothing else is
// open to it, and it is never a user's. nil: shut.
type Shards struct {
	prefix      string   // of kcp's own paths, with /clusters/
	names       []string // patterns of common names
	authorities x509request.VerifyOptionFunc
}

// ShardNamesFlag is the flag with the patterns, which messages tell.
const ShardNamesFlag = "--kcp-shard-allowed-names"

// ErrNoAuthenticator: a server that authenticates nobody can't tell shards from others.
var ErrNoAuthenticator = errors.New("the server has no authenticator")

// OpenToShards has the authorities of the shards' certificates in a file, which is read again
// while the server serves, and makes the server ask every client for a certificate. names are
// patterns of their common names, and prefix comes before /clusters/ in kcp's own paths.
func OpenToShards(c *genericapiserver.Config, authorities string, names []string, prefix string) (*Shards, error) {
	if c.Authentication.Authenticator == nil {
		return nil, ErrNoAuthenticator
	}
	ca, err := dynamiccertificates.NewDynamicCAContentFromFile("kcp-shard-client-ca", authorities)
	if err != nil {
		return nil, err
	}
	if err := c.Authentication.ApplyClientCert(ca, c.SecureServing); err != nil {
		return nil, err
	}
	return &Shards{prefix: prefix + ClustersPrefix, names: names, authorities: ca.VerifyOptions}, nil
}

// ownNames begin the common names of kcp's own certificates. One that isn't let in, of
// an authority that is trusted with shards, is nobody's.
const ownNames = "system:kcp:"

// caller is who a client certificate says.
type caller struct {
	cn    string // as the certificate has it, verified or not; "": there is none
	cert  bool   // there is one
	known bool   // an authority of shards stands behind it
	shard bool   // it is a shard's, and its name is let in
	fault error  // why no authority of shards stands behind it
	// masters: it says that whoever has it is of system:masters.
	masters bool
}

// cut takes the prefix of a door off an escaped path. atPrefix: it is kcp's own.
func (d *Shards) cut(escaped string) (rest string, atPrefix, atDoor bool) {
	if d != nil && d.prefix != ClustersPrefix {
		if rest, ok := strings.CutPrefix(escaped, d.prefix); ok {
			return rest, true, true
		}
	}
	rest, ok := strings.CutPrefix(escaped, ClustersPrefix)
	return rest, false, ok
}

// identify looks at the certificate of the request's connection. It does so for each
// request: a connection may last longer than the certificate or its authority.
func (d *Shards) identify(r *http.Request) caller {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return caller{}
	}
	leaf := r.TLS.PeerCertificates[0]
	c := caller{cn: leaf.Subject.CommonName, cert: true, masters: slices.Contains(leaf.Subject.Organization, user.SystemPrivilegedGroup)}
	if d == nil {
		return c
	}
	c.fault = d.verify(r.TLS.PeerCertificates)
	c.known = c.fault == nil
	c.shard = c.known && c.cn != "" && slices.ContainsFunc(d.names, func(pattern string) bool {
		ok, _ := path.Match(pattern, c.cn) // the patterns were checked
		return ok
	})
	return c
}

// verify wants an authority of shards behind the first certificate, as a client's. The
// others, which the client sent too, lead to the authority.
func (d *Shards) verify(chain []*x509.Certificate) error {
	o, ok := d.authorities()
	if !ok {
		return errors.New("no certificate authority is loaded")
	}
	o.Intermediates = x509.NewCertPool()
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	return err
}

// admit keeps shards to the doors, and others from kcp's own.
func (d *Shards) admit(c caller, atPrefix, atDoor bool) *rejection {
	switch {
	case d == nil, c.shard && atDoor:
		return nil
	case c.shard:
		return refuse(metrics.RejectedElsewhere, c, because(endpoint.CauseElsewhere, forbidden("a shard certificate is valid only for /clusters/<workspace>/apis/…")))
	case c.known && strings.HasPrefix(c.cn, ownNames):
		return refuse(metrics.RejectedName, c, because(endpoint.CauseName, forbidden("the certificate's name is not an allowed shard name")))
	case !atPrefix:
		return nil
	case !c.cert:
		return refuse(metrics.RejectedNoCertificate, c, because(endpoint.CauseShardsOnly, apierrors.NewUnauthorized("this path requires a shard certificate")))
	default:
		return refuse(metrics.RejectedCertificate, c, because(endpoint.CauseShardsOnly, forbidden("this path requires a shard certificate")))
	}
}

// enter makes e the entry of a shard's request.
func (d *Shards) enter(e *entry, c caller, r *http.Request) *rejection {
	if e.workspace == workspaces.Default {
		return refuse(metrics.RejectedWorkspace, c, forbidden("the workspace is not a kcp workspace"))
	}
	u, err := kcpUser(r, e.workspace, c.cn)
	if err != nil {
		return refuse(metrics.RejectedIdentity, c, err)
	}
	e.shard, e.user = c.cn, u
	return nil
}
