package projects

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestOnlyDataThatIsBackedUpMayBeReplaced(t *testing.T) {
	volume := &project.Target{Volume: "compose_db", VolumeKey: "db"}
	for pattern, omitted := range map[string]bool{
		"/var/lib/docker/volumes/*": true, "/var/lib/docker/volumes/compose_db/_data/*.log": true,
		"/var/lib/docker/volumes/compose_cache": false, "/srv/compose/project/db": false,
	} {
		err := CheckBackedUp(&v1alpha1.ContractData{Paths: []string{project.Root, project.Volumes}, Exclude: []string{pattern}}, volume)
		require.Equal(t, omitted, err != nil, pattern)
	}
	require.ErrorContains(t, CheckBackedUp(&v1alpha1.ContractData{Paths: []string{project.Root}}, volume), "data.paths lacks")
}

func TestUpdateWatchesTCPRoutes(t *testing.T) {
	spec := &v1alpha1.InfraSpec{
		Routes:    []v1alpha1.Route{{Host: "www", Contract: client.GuestContract, Port: 80}, {Host: "other", Contract: "other", Port: 81}},
		TCPRoutes: []v1alpha1.TCPRoute{{Listen: 11883, Contract: client.GuestContract, Port: 1883}},
	}
	require.Equal(t, []project.Route{{Host: "www", Port: 80}, {Host: "TCP/11883", Port: 1883, TCP: true}}, watchedRoutes(spec))
}

func TestHolesCountOnlyForTheLimitOfTheBackups(t *testing.T) {
	contract := &v1alpha1.Contract{Data: &v1alpha1.ContractData{}}
	require.NoError(t, CheckStorage(contract, filecopy.Size{Disk: 1 << 20, Apparent: 40 << 30}))
	require.ErrorContains(t, CheckStorage(contract, filecopy.Size{Disk: 1 << 20, Apparent: 60 << 30}), "--max-backup-size")
	require.ErrorContains(t, CheckStorage(contract, filecopy.Size{Disk: 40 << 30, Apparent: 40 << 30}), "--storage")
}
