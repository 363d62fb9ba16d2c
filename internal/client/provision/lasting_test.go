package provision

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The source of a clone declares /srv. Only paths that omit /srv must cause a warning.
func TestDataWarnings(t *testing.T) {
	infra := &v1alpha1.Infra{}
	infra.Spec.Contracts = []v1alpha1.Contract{{Name: "db", Data: &v1alpha1.ContractData{Paths: []string{"/srv"}}}}
	o := &LastingOptions{From: &guestdata.BackupRef{Source: client.DeclaredGuest{Deployment: view.AsDeployment(infra), Contract: "db"}}}
	require.Empty(t, o.DataWarnings())
	o.DataPaths = []string{"/srv/", "/opt/a,b"}
	require.Empty(t, o.DataWarnings())
	o.DataPaths = []string{"/sr", "/opt/a"}
	warnings := o.DataWarnings()
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], `declares "/srv"`)
}
