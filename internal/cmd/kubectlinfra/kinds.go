package kubectlinfra

import "socialweb.computer/infra-apiserver/internal/client"

// target parses a NAME or TYPE/NAME argument. With --ephemeral, NAME is an EphemeralInfra.
func (f *factory) target(arg string, allowed ...*client.Kind) (client.Target, error) {
	if f.ephemeral {
		return client.ParseTarget(arg, client.EphemeralInfras, allowed...)
	}
	return client.ParseTarget(arg, client.Infras, allowed...)
}
