package validation

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

func TestTCPRoutesAreValidated(t *testing.T) {
	valid := socialweb.TCPRoute{Listen: 2222, Contract: "git", Port: 22}
	require.Empty(t, validateTCPRoutes([]socialweb.TCPRoute{valid}, field.NewPath("r")))
	for want, invalid := range map[string]socialweb.TCPRoute{
		"r[1].listen: Duplicate value: 2222": valid,
		"r[1].listen: Invalid value: 65536":  {Listen: 65536, Contract: "git", Port: 22},
		"r[1].port: Invalid value: 0":        {Listen: 1, Contract: "git"},
		"r[1].contract: ":                    {Listen: 1, Port: 22},
	} {
		require.ErrorContains(t, validateTCPRoutes([]socialweb.TCPRoute{valid, invalid}, field.NewPath("r")).ToAggregate(), want)
	}
	require.ErrorContains(t, validateTCPRoutes(make([]socialweb.TCPRoute, 33), field.NewPath("r")).ToAggregate(), "at most 32")
}

func TestWarningsAboutTCPRoutes(t *testing.T) {
	spec := &socialweb.InfraSpec{TCPRoutes: []socialweb.TCPRoute{{Listen: 2222, Contract: "git", Port: 22}}}
	require.Contains(t, tcpRouteWarnings(spec)[0], `there is no contract "git"`)
	spec.Contracts = []socialweb.Contract{{Name: "git"}}
	spec.Routes = []socialweb.Route{{Host: "git.example.net", Contract: "git", Port: 22, Access: socialweb.RoutePublic}}
	require.Empty(t, tcpRouteWarnings(spec))
	spec.Routes[0].Access = socialweb.RoutePrivate
	require.Contains(t, tcpRouteWarnings(spec)[0], "the private name git.example.net also leads to port 22")
	require.Empty(t, removedTCPRouteWarnings(spec, spec))
	require.Contains(t, removedTCPRouteWarnings(&socialweb.InfraSpec{}, spec)[0], "port 2222 is removed")
}
