package kubernetes

import (
	"errors"
	"fmt"
	"net"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Name by which ManagedDeployments and ComputeOffers call the provider.
const Name = "kubernetes"

// AnyTenant stands for every account in Config.Tenants.
const AnyTenant = "*"

// Config of a Provider.
type Config struct {
	// Cluster that runs the guests.
	Cluster *rest.Config
	// Namespace of the guests, and of nothing else. It has to be there.
	Namespace string
	// Tenants are the accounts (DIDs) whose guests it runs, or AnyTenant.
	Tenants []string
	// Address at which the nodes' ports are reached from outside; "": each guest gets a load
	// balancer.
	Address string
	// AgentImage has /infra-guest.
	AgentImage string
	// Image of guests that ask for none.
	Image string
	// Nameservers of the guests. Those of the cluster tell of its Services.
	Nameservers []net.IP
	// HostUsers runs guests without a user namespace, for nodes that have none: root in a
	// guest is root on its node then, without most capabilities.
	HostUsers bool
	// Restricted runs pods as the level restricted of the Pod Security Standards admits: root is
	// their only user. It doesn't go with HostUsers.
	Restricted bool
	// RuntimeClass of the guests' pods; "": the cluster's own runtime.
	RuntimeClass string
	// StorageClass of new disks. It defaults to the cluster's default class.
	StorageClass string
	// NodeSelector and Tolerations choose the nodes for guests from their next start.
	NodeSelector map[string]string
	Tolerations  []corev1.Toleration
	// Clock; nil: the real one.
	Clock clock.PassiveClock
}

// Provider runs guests as pods and virtual machines. It has no memory: all that it knows is in the
// cluster.
type Provider struct {
	config  Config
	cluster kubernetes.Interface
	objects metadata.Interface // what all kinds have in common, without what Secrets hold
	others  dynamic.Interface  // KubeVirt's
	// machines is closed once KubeVirt has answered.
	machines     chan struct{}
	haveMachines sync.Once
}

var _ provider.Provider = (*Provider)(nil)

// New makes a Provider. Nothing is asked of the cluster yet.
func New(c Config) (*Provider, error) {
	if errs := validation.IsDNS1123Label(c.Namespace); len(errs) > 0 {
		return nil, fmt.Errorf("kubernetes provider: namespace %q: %s", c.Namespace, errs[0])
	}
	if c.AgentImage == "" || c.Image == "" {
		return nil, errors.New("kubernetes provider: an image that contains infra-guest and a default guest image are required")
	}
	if len(c.Nameservers) == 0 {
		return nil, errors.New("kubernetes provider: nameservers for the guests are required")
	}
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	p := &Provider{config: c, machines: make(chan struct{})}
	var err error
	if p.cluster, err = kubernetes.NewForConfig(c.Cluster); err != nil {
		return nil, fmt.Errorf("kubernetes provider: %w", err)
	}
	if p.objects, err = metadata.NewForConfig(c.Cluster); err != nil {
		return nil, fmt.Errorf("kubernetes provider: %w", err)
	}
	if p.others, err = dynamic.NewForConfig(c.Cluster); err != nil {
		return nil, fmt.Errorf("kubernetes provider: %w", err)
	}
	return p, nil
}

// OwnDisk implements provider.Provider: the disks are the cluster's.
func (*Provider) OwnDisk() bool { return false }
