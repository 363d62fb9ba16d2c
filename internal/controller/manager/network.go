package manager

import (
	"net/http"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/market"
)

// Network configures how accounts are resolved and followed.
type Network struct {
	// AllowPrivate allows PDSes and directories at loopback, link-local and private addresses.
	AllowPrivate bool
	// PLCURL is the did:plc directory. It defaults to the public one.
	PLCURL string
	// Identities and Keys, if set, are used instead of the did:plc directory.
	Identities atproto.Identities
	Keys       atproto.KeyResolver
	// Jetstream is the URL of a Jetstream, or empty.
	Jetstream string
	// DisablePublicJetstream disables the fallback to Bluesky's Jetstream, which is otherwise used
	// to follow accounts on a busy PDS.
	DisablePublicJetstream bool
}

func (n Network) identities(client *http.Client) atproto.Identities {
	if n.Identities != nil {
		return n.Identities
	}
	return &atproto.DIDResolver{PLCURL: n.PLCURL, HTTP: client}
}

func (n Network) connect() *market.Network {
	client := pdsnet.NewHTTPClient(n.AllowPrivate)
	n.Identities = n.identities(client)
	if n.Keys == nil {
		n.Keys = atproto.NewKeys(n.Identities, nil)
	}
	return market.NewNetwork(market.NetworkConfig{
		Identities: n.Identities, Keys: n.Keys, HTTP: client, Dialer: pdsnet.NewDialer(n.AllowPrivate),
		Jetstream: n.Jetstream, DisablePublicJetstream: n.DisablePublicJetstream,
	})
}
