package apiserver

import (
	"k8s.io/apiserver/pkg/registry/rest"

	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/computecontract"
)

// installRecovery adds the recovery subresources if the storage is backed by repositories.
func (c completedConfig) installRecovery(resources map[string]rest.Storage) {
	storage, ok := c.extra.Storage.(*repoStorage)
	if !ok {
		return
	}
	server := storage.recovery
	server.Client = func(workspace string) (typed.SocialwebV1alpha1Interface, error) {
		return typed.NewForConfig(inWorkspace(c.generic.LoopbackClientConfig, workspace))
	}
	server.Contracts, _ = resources["computecontracts"].(rest.Creater)
	server.SSH, _ = resources["computecontracts/ssh"].(*computecontract.SSHREST)
	server.Install(resources)
}
