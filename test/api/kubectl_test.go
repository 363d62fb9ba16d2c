package api

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
)

// kubectl runs the kubectl binary that the Makefile builds in bin/.
func (s *server) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testkubectl.Program(t), append([]string{"--kubeconfig", s.kubeconfig(t), "--cache-dir", filepath.Join(s.creds, "cache")}, args...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("kubectl %s: %v: %s", strings.Join(args, " "), err, stderr.String())
	}
	return string(out)
}

// kubeconfig writes a kubeconfig with the same credentials as the test's client, and returns its
// path.
func (s *server) kubeconfig(t *testing.T) string {
	t.Helper()
	path := filepath.Join(s.creds, "kubeconfig")
	c := clientcmdapi.NewConfig()
	c.Clusters["s"] = &clientcmdapi.Cluster{
		Server: s.config.Host, CertificateAuthorityData: s.config.CAData, TLSServerName: s.config.ServerName,
	}
	c.AuthInfos["u"] = &clientcmdapi.AuthInfo{Token: s.config.BearerToken}
	c.Contexts["c"] = &clientcmdapi.Context{Cluster: "s", AuthInfo: "u"}
	c.CurrentContext = "c"
	if err := clientcmd.WriteToFile(*c, path); err != nil {
		t.Fatal(err)
	}
	return path
}

// After a direct write to the PDS returns, the next kubectl get shows it.
func TestKubectlSeesExternalWritesImmediately(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	for i := range 20 {
		want := fmt.Sprintf("edit %d", i)
		e.account.put(t, "a", infraRecord(want))
		args := []string{"get", "infra", "a", "-o", "jsonpath={.spec.description}"}
		if i%2 == 1 {
			args = []string{"get", "infras", "-o", "jsonpath={.items[0].spec.description}"}
		}
		if got := e.kubectl(t, args...); got != want {
			t.Errorf("kubectl %v: %q after %q was written", args, got, want)
		}
	}
}
