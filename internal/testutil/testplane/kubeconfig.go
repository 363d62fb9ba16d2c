package testplane

import (
	"fmt"
	"os"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
)

// WriteKubeconfig saves a client's configuration in a file that only the current user can read.
func WriteKubeconfig(file string, c *rest.Config) error {
	const name = "infra"
	k := api.NewConfig()
	k.Clusters[name] = &api.Cluster{Server: c.Host, CertificateAuthorityData: c.CAData, TLSServerName: c.ServerName}
	k.AuthInfos[name] = &api.AuthInfo{ClientCertificateData: c.CertData, ClientKeyData: c.KeyData, TokenFile: c.BearerTokenFile}
	k.Contexts[name] = &api.Context{Cluster: name, AuthInfo: name}
	k.CurrentContext = name
	if err := clientcmd.WriteToFile(*k, file); err != nil {
		return fmt.Errorf("kubeconfig: %w", err)
	}
	return os.Chmod(file, 0o600)
}
