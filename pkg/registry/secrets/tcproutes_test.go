package secrets

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

func TestATCPRouteRequiresThePermissionOfARoute(t *testing.T) {
	without := &socialweb.InfraSpec{}
	with := &socialweb.InfraSpec{TCPRoutes: []socialweb.TCPRoute{{Listen: 2222, Contract: "git", Port: 22}}}
	require.Contains(t, routeChange(with, without), "spec.tcpRoutes")
	require.Contains(t, routeChange(without, with), "spec.tcpRoutes")
	require.Empty(t, routeChange(with, with))

	served := with.DeepCopy()
	served.Contracts = []socialweb.Contract{{Name: "git"}}
	require.Contains(t, routeChange(served, with), "determines who serves port 2222")
}
