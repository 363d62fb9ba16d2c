package guestdata

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestLimitBelowTheNewestBackupWarns(t *testing.T) {
	infra := &v1alpha1.Infra{}
	infra.Spec.Contracts = []v1alpha1.Contract{{Name: "db", Data: &v1alpha1.ContractData{}}}
	infra.Status.Data = []v1alpha1.ContractDataStatus{{Contract: "db", Backups: []v1alpha1.Backup{{Size: 5 << 30}}}}
	for limit, want := range map[int64]string{20 << 20: "--max-backup-size 10Gi$", 20 << 30: "^$"} {
		var warning string
		Resized(client.DeclaredGuest{Deployment: view.AsDeployment(infra), Contract: "db"}, Size{MaxBackupSize: units.Bytes(limit)}, func(text string) { warning = text })
		require.Regexp(t, want, warning)
	}
}
