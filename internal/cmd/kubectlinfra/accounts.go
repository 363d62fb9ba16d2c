package kubectlinfra

import (
	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// identities returns the resolver for accounts. It connects to private addresses only if the user has chosen a
// directory, because other accounts control the host names in handles and DIDs.
func (f *factory) identities() *atproto.DIDResolver {
	return &atproto.DIDResolver{PLCURL: f.plc, HTTP: pdsnet.NewHTTPClient(f.plc != ""), DialDNS: f.dialDNS}
}
