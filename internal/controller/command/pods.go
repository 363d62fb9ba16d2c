package command

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/validation"

	kubernetesguests "socialweb.computer/infra-apiserver/internal/hosting/kubernetes"
)

// addPodFlags are those of the provider kubernetes.
func addPodFlags(fs *pflag.FlagSet, c *kubernetesguests.Config) {
	fs.StringVar(&c.Namespace, "kubernetes-guests-namespace", c.Namespace, "hosting: namespace of the host cluster for the guests of the provider kubernetes: pods, and virtual machines where it has KubeVirt. Empty: there is no such provider.")
	fs.StringSliceVar(&c.Tenants, "kubernetes-guests-for", c.Tenants, "hosting: accounts (DIDs) that the provider kubernetes runs guests for, or * for anybody.")
	fs.StringVar(&c.Address, "kubernetes-guests-address", c.Address, "hosting: address of the cluster at which NodePorts are reached from outside. Empty: each guest gets a load balancer.")
	fs.StringVar(&c.AgentImage, "kubernetes-guests-agent-image", c.AgentImage, "hosting: image that has /infra-guest, as that of infra-controller.")
	fs.StringVar(&c.Image, "kubernetes-guests-image", c.Image, "hosting: image of guests of the provider kubernetes that ask for none.")
	fs.IPSliceVar(&c.Nameservers, "kubernetes-guests-nameservers", c.Nameservers, "hosting: nameservers of those guests. Those of the cluster would tell them of its Services.")
	fs.BoolVar(&c.HostUsers, "kubernetes-guests-host-users", c.HostUsers, "hosting: run those guests without user namespaces, where the nodes have none. Root in a guest is root on its node then, without most of its rights.")
	fs.BoolVar(&c.Restricted, "kubernetes-guests-restricted", c.Restricted, "hosting: run those guests so that the pod security level restricted of Kubernetes 1.35 or later admits them. Root is their only user then, and most package managers don't work.")
	fs.StringVar(&c.RuntimeClass, "kubernetes-guests-runtime-class", c.RuntimeClass, "hosting: RuntimeClass of those guests, as one of Kata Containers, by which each is a machine with a kernel of its own. Kata knows no user namespaces: it takes --kubernetes-guests-host-users, and root is the machine's. Empty: the cluster's own runtime.")
}

func validatePods(c *kubernetesguests.Config) []error {
	if c.Namespace == "" {
		return nil
	}
	var errs []error
	if len(c.Tenants) == 0 {
		errs = append(errs, errors.New("--kubernetes-guests-namespace: name the accounts that guests are run for by --kubernetes-guests-for"))
	}
	for _, did := range c.Tenants {
		if did != kubernetesguests.AnyTenant && !strings.HasPrefix(did, "did:") {
			errs = append(errs, fmt.Errorf("--kubernetes-guests-for %q: not a DID: write it like did:plc:ewvi7nxzyoun6zhxrhs64oiz, or *", did))
		}
	}
	if c.AgentImage == "" {
		errs = append(errs, errors.New("--kubernetes-guests-namespace: name the image of infra-controller by --kubernetes-guests-agent-image"))
	}
	if c.Restricted && c.HostUsers {
		errs = append(errs, errors.New("--kubernetes-guests-restricted: that level admits root in a user namespace alone: leave out --kubernetes-guests-host-users"))
	}
	if c.RuntimeClass != "" {
		for _, wrong := range validation.IsDNS1123Subdomain(c.RuntimeClass) {
			errs = append(errs, fmt.Errorf("--kubernetes-guests-runtime-class %q: no RuntimeClass has such a name: %s", c.RuntimeClass, wrong))
		}
	}
	return errs
}
