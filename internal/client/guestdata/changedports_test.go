package guestdata

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestAMoveNamesOnlyThePortsThatHaveChanged(t *testing.T) {
	guest := func(ssh, git, web int32) *v1alpha1.ComputeContract {
		cc := &v1alpha1.ComputeContract{}
		cc.Spec.Ports = []v1alpha1.ContractPort{{Name: "git", Port: 2222}, {Name: "web", Port: 80}}
		for name, port := range map[string]int32{"ssh": ssh, "git": git, "web": web} {
			cc.Status.Endpoints = append(cc.Status.Endpoints, v1alpha1.ContractEndpoint{Name: name, Address: "192.0.2.1", Port: port})
		}
		return cc
	}
	infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "git"}, Spec: v1alpha1.InfraSpec{Contracts: []v1alpha1.Contract{{Name: client.GuestContract}}}}
	g := client.DeclaredGuest{Deployment: view.AsDeployment(infra), Contract: client.GuestContract}
	require.Equal(t, "the host has chosen new addresses: port 2222 is now at 192.0.2.1:21849 instead of 192.0.2.1:21345. "+
		"For a port that stays the same, run: kubectl infra expose git guest PORT --tcp --public", changedPorts(g, guest(1, 21345, 80), guest(2, 21849, 80)))
	require.Empty(t, changedPorts(g, guest(1, 21345, 80), guest(2, 21345, 80)))
	require.Empty(t, changedPorts(g, nil, guest(2, 21345, 80)))
}
