package controller

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/validation"

	kubernetesguests "socialweb.computer/infra-apiserver/internal/provider/kubernetes"
)

// addPodFlags adds the flags of the kubernetes provider.
func addPodFlags(fs *pflag.FlagSet, c *kubernetesguests.Config) {
	fs.StringVar(&c.Namespace, "kubernetes-guests-namespace", c.Namespace,
		"hosting: namespace in the host cluster where the kubernetes provider runs guests as pods or, with KubeVirt, as "+
			"virtual machines. If empty, the provider is disabled.")
	fs.StringSliceVar(&c.Tenants, "kubernetes-guests-for", c.Tenants,
		"hosting: accounts (handles or DIDs) for which the kubernetes provider runs guests, or * for any account.")
	fs.StringVar(&c.Address, "kubernetes-guests-address", c.Address,
		"hosting: external address of the cluster's NodePorts. If empty, each guest gets a load balancer.")
	fs.StringVar(&c.AgentImage, "kubernetes-guests-agent-image", c.AgentImage,
		"hosting: image that contains /infra-guest, such as the infra-controller image.")
	fs.StringVar(&c.Image, "kubernetes-guests-image", c.Image, "hosting: default image for the kubernetes provider's guests.")
	fs.IPSliceVar(&c.Nameservers, "kubernetes-guests-nameservers", c.Nameservers,
		"hosting: nameservers for the kubernetes provider's guests. The cluster's own nameservers would reveal its Services.")
	fs.BoolVar(&c.HostUsers, "kubernetes-guests-host-users", c.HostUsers,
		"hosting: run guest pods without user namespaces, for nodes that do not support them. Root in a guest is then root "+
			"on its node, with most capabilities dropped.")
	fs.BoolVar(&c.Restricted, "kubernetes-guests-restricted", c.Restricted,
		"hosting: run guest pods under the restricted Pod Security Standard of Kubernetes 1.35 or later. Root is then "+
			"their only user, and most package managers do not work.")
	fs.StringVar(&c.RuntimeClass, "kubernetes-guests-runtime-class", c.RuntimeClass,
		"hosting: RuntimeClass for guest pods, such as Kata Containers, which runs each guest in a virtual machine with "+
			"its own kernel. Kata does not support user namespaces and requires --kubernetes-guests-host-users; root is then "+
			"root of the virtual machine. Defaults to the cluster's runtime.")
	fs.StringVar(&c.StorageClass, "kubernetes-guests-storage-class", c.StorageClass,
		"hosting: StorageClass for the disks of new guests. Defaults to the cluster's default class.")
	fs.StringToStringVar(&c.NodeSelector, "kubernetes-guests-node-selector", c.NodeSelector,
		"hosting: labels (KEY=VALUE) of the nodes on which the kubernetes provider runs guests.")
	fs.Func("kubernetes-guests-tolerations", "hosting: node `taints` (KEY[=VALUE][:EFFECT], separated by commas) that the kubernetes "+
		"provider's guests tolerate.", func(list string) error {
		for text := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
			t, err := kubernetesguests.ParseToleration(text)
			if err != nil {
				return err
			}
			c.Tolerations = append(c.Tolerations, t)
		}
		return nil
	})
}

func validatePods(c *kubernetesguests.Config) []error {
	if c.Namespace == "" {
		return nil
	}
	var errs []error
	if len(c.Tenants) == 0 {
		errs = append(errs, errors.New("--kubernetes-guests-namespace: requires --kubernetes-guests-for, the accounts to run guests for"))
	}
	if c.AgentImage == "" {
		errs = append(errs, errors.New("--kubernetes-guests-namespace: requires --kubernetes-guests-agent-image, the "+
			"infra-controller image"))
	}
	if c.Restricted && c.HostUsers {
		errs = append(errs, errors.New("--kubernetes-guests-restricted: the restricted level allows root only in a user "+
			"namespace: remove --kubernetes-guests-host-users"))
	}
	const nameForm = "use lowercase letters, digits, '-' and '.', and start and end with a letter or digit"
	if c.RuntimeClass != "" && len(validation.IsDNS1123Subdomain(c.RuntimeClass)) > 0 {
		errs = append(errs, fmt.Errorf("--kubernetes-guests-runtime-class %q: invalid RuntimeClass name: %s", c.RuntimeClass, nameForm))
	}
	if c.StorageClass != "" && len(validation.IsDNS1123Subdomain(c.StorageClass)) > 0 {
		errs = append(errs, fmt.Errorf("--kubernetes-guests-storage-class %q: invalid StorageClass name: %s", c.StorageClass, nameForm))
	}
	for key, value := range c.NodeSelector {
		if len(validation.IsQualifiedName(key))+len(validation.IsValidLabelValue(value)) > 0 {
			errs = append(errs, fmt.Errorf("--kubernetes-guests-node-selector %q: invalid label: use the form example.com/pool=guests, "+
				"with at most 63 letters, digits, '-', '_' or '.' in the name and in the value", key+"="+value))
		}
	}
	return errs
}
