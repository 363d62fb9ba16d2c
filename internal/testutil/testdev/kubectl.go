package testdev

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
)

// Kubectl returns the real kubectl, configured with the administrator's kubeconfig.
func (d *Dev) Kubectl(t testing.TB) *testkubectl.Kubectl {
	t.Helper()
	return testkubectl.New(t, d.Kubeconfig)
}
