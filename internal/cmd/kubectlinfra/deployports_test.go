package kubectlinfra

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestDeployPrintsThePortsOfTheHostNetwork(t *testing.T) {
	d := view.AsDeployment(&v1alpha1.Infra{Spec: v1alpha1.InfraSpec{
		Contracts: []v1alpha1.Contract{{Name: client.GuestContract, Ports: []v1alpha1.ContractPort{{Name: "sync", Port: 22000}}}},
		Routes:    []v1alpha1.Route{{Host: "git.example.net", Contract: client.GuestContract, Port: 3000}},
		TCPRoutes: []v1alpha1.TCPRoute{{Listen: 2222, Contract: client.GuestContract, Port: 22000}},
	}})
	var out strings.Builder
	r := &deployRun{deployOptions: &deployOptions{}, project: &compose.Project{UsesHostNetwork: true}}
	r.project.Ports = []compose.Port{{Service: "web", Number: 3000}}
	r.Out = &out
	r.printPorts(d)
	require.Equal(t, "Port 3000 of web: https://git.example.net\nPort 22000: tcp://*:2222, public\n", out.String())
}

func TestDeployPrintsTheAddressAtALocalGateway(t *testing.T) {
	d := view.AsDeployment(&v1alpha1.Infra{
		Spec: v1alpha1.InfraSpec{
			Contracts: []v1alpha1.Contract{{Name: client.GuestContract}},
			Routes:    []v1alpha1.Route{{Host: "blog.localhost", Contract: client.GuestContract, Port: 80}},
		},
		Status: v1alpha1.InfraStatus{GatewayURL: "http://*.localhost:8080"},
	})
	var out strings.Builder
	r := &deployRun{deployOptions: &deployOptions{}, project: &compose.Project{Ports: []compose.Port{{Service: "web", Number: 80}}}}
	r.Out = &out
	r.printPorts(d)
	require.Equal(t, "Port 80 of web: http://blog.localhost:8080\n", out.String())
}
