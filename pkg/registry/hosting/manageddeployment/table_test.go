package manageddeployment

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
)

func TestDiskUsedIsTheTotalOfAllGuests(t *testing.T) {
	measured := hosting.GuestStatus{DiskUsage: new(resource.MustParse("512Mi"))}
	for want, guests := range map[string][]hosting.GuestStatus{
		"<none>":    nil,
		"<unknown>": {measured, {}},
		"1Gi":       {measured, measured},
	} {
		require.Equal(t, want, diskUsed(&hosting.ManagedDeployment{Status: hosting.ManagedDeploymentStatus{Guests: guests}}))
	}
}
