package localserver

import (
	"fmt"
	"os"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// WriteKubeconfig writes the result of [Kubeconfig] to a file that only the current user can read.
func WriteKubeconfig(path, server string, pki PKI) error {
	content, err := Kubeconfig(server, pki)
	if err != nil {
		return err
	}
	return atomicfile.WritePrivate(path, content)
}

// Kubeconfig returns a kubeconfig for the server at https://HOST:PORT. The kubeconfig embeds the
// admin's certificate and key, so it works in any directory.
func Kubeconfig(server string, pki PKI) ([]byte, error) {
	ca, err := os.ReadFile(pki.CACert)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	crt, err := os.ReadFile(pki.AdminCert)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	key, err := os.ReadFile(pki.AdminKey)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	const name = "infra-dev"
	c := clientcmdapi.NewConfig()
	// Disable compression, because on loopback it takes longer to compress a long list than to send
	// it.
	c.Clusters[name] = &clientcmdapi.Cluster{Server: server, CertificateAuthorityData: ca, DisableCompression: true}
	c.AuthInfos["admin"] = &clientcmdapi.AuthInfo{ClientCertificateData: crt, ClientKeyData: key}
	c.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: "admin"}
	c.CurrentContext = name
	content, err := clientcmd.Write(*c)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	return content, nil
}
