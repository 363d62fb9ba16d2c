package main

import (
	"context"
	"encoding/base64"
	"errors"
	"os"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/cmd/dev"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// manifestDir contains the objects that this program adds to the production manifests.
const manifestDir = "hack/devcluster/manifests"

// cluster puts the server behind kube-apiserver.
type cluster struct{ *environment }

func (c cluster) steps() []step {
	return []step{
		{"kube-apiserver", c.start},
		{"permissions", c.install},
		{"infra-apiserver", c.startServer},
		{"APIService", c.register},
		{"controller manager", c.startControllerManager},
	}
}

func (c cluster) layout() testplane.Layout {
	return testplane.Layout{
		PKIDir:            c.file("pki"),
		Etcd:              c.etcd.Endpoint(),
		ServiceRange:      "10.96.0.0/16",
		APIServer:         c.planeAddress(),
		ControllerManager: c.address(controllerManagerPort),
	}
}

func (c cluster) start(ctx context.Context) (string, error) {
	admin, err := c.clientOf(c.planeAddress(), "admin")
	if err != nil {
		return "", err
	}
	c.user, c.operator = admin, admin
	c.server = &rest.Config{
		Host:            "https://" + c.address(serverPort).String(),
		TLSClientConfig: rest.TLSClientConfig{CAFile: c.pem("serving-ca.crt"), ServerName: testplane.ServerName},
	}
	c.serverFlags = []string{
		"--kubeconfig=" + c.kubeconfig("infra-apiserver"),
		"--tls-cert-file=" + c.pem("serving.crt"),
		"--tls-private-key-file=" + c.pem("serving.key"),
	}
	flags, err := c.layout().APIServerFlags(ctx, c.programs["kube-apiserver"])
	if err != nil {
		return "", err
	}
	return c.startChild(ctx, child{name: "kube-apiserver", args: flags, client: admin, path: "/readyz"})
}

// install gives the server and the controller their identities, their permissions and the accounts' passwords.
func (c cluster) install(ctx context.Context) (string, error) {
	if err := applyManifests(ctx, c.user, testplane.DeployBase, testplane.AccountManifests...); err != nil {
		return "", err
	}
	if err := applyManifests(ctx, c.user, manifestDir, "cluster.yaml"); err != nil {
		return "", err
	}
	return "from " + testplane.DeployBase, errors.Join(
		c.writeAccountKubeconfig(ctx, c.user, "infra-system", "infra-apiserver"),
		c.writeAccountKubeconfig(ctx, c.user, "infra-system", "infra-controller"),
		saveOperatorPassword(ctx, c.user, installation.RepoName, c.owner()),
		saveOperatorPassword(ctx, c.user, dev.BidderRepo, c.bidder()),
	)
}

// register applies the production APIServices with the server's port and CA, and waits until the aggregator serves them.
func (c cluster) register(ctx context.Context) (string, error) {
	services, err := readManifests(testplane.DeployBase, "apiservice.yaml")
	if err != nil {
		return "", err
	}
	ca, err := os.ReadFile(c.pem("serving-ca.crt"))
	if err != nil {
		return "", err
	}
	for _, s := range services {
		// A change ends the backoff that the aggregator has begun while the server was down.
		s.SetAnnotations(map[string]string{"socialweb.computer/started-at": time.Now().Format(time.RFC3339Nano)})
		err := errors.Join(
			unstructured.SetNestedField(s.Object, int64(c.address(serverPort).Port()), "spec", "service", "port"),
			unstructured.SetNestedField(s.Object, base64.StdEncoding.EncodeToString(ca), "spec", "caBundle"),
		)
		if err != nil {
			return "", err
		}
	}
	if err := apply(ctx, c.user, services...); err != nil {
		return "", err
	}
	return services[0].GetName() + " is available", testchild.Eventually(ctx, func(ctx context.Context) error {
		return errors.Join(testplane.Served(ctx, c.user, v1alpha1.SchemeGroupVersion), testplane.Served(ctx, c.user, hostingv1alpha1.SchemeGroupVersion))
	})
}

func (c cluster) startControllerManager(ctx context.Context) (string, error) {
	const name = "kube-controller-manager"
	identity, err := c.clientOf(c.planeAddress(), "kcm")
	if err != nil {
		return "", err
	}
	if err := testplane.WriteKubeconfig(c.kubeconfig(name), identity); err != nil {
		return "", err
	}
	probe := rest.AnonymousClientConfig(identity)
	probe.Host = "https://" + c.address(controllerManagerPort).String()
	args := append(c.layout().ControllerManagerFlags(c.kubeconfig(name)), "--controllers=serviceaccount-token-controller")
	if _, err := c.startChild(ctx, child{name: name, args: args, client: probe, path: "/healthz"}); err != nil {
		return "", err
	}
	return "collects garbage and aggregates roles", c.awaitRoles(ctx)
}

// awaitRoles waits until the standard ClusterRoles, which are empty in a new cluster, have rules.
func (c cluster) awaitRoles(ctx context.Context) error {
	core, err := kubernetes.NewForConfig(c.user)
	if err != nil {
		return err
	}
	return testchild.Eventually(ctx, func(ctx context.Context) error {
		role, err := core.RbacV1().ClusterRoles().Get(ctx, "view", metav1.GetOptions{})
		if err == nil && len(role.Rules) == 0 {
			return errors.New("the ClusterRole view has no rules")
		}
		return err
	})
}
