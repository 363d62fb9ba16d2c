package kubectlinfra

import "socialweb.computer/infra-apiserver/internal/client"

// clusterIdentities returns a resolver that also finds the accounts on the cluster's private PDSes.
func (f *factory) clusterIdentities() *client.Identities {
	if f.plc != "" { // The directory that the user has chosen takes precedence.
		return client.NewIdentities(f.identities(), nil)
	}
	return client.NewIdentities(f.identities(), f.client)
}
