//go:build e2e

package install

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	hosting "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned"
)

// guests enables the kubernetes provider, using the commands in docs/cluster-setup.md. It then
// checks that the installed controller can run a guest as a pod and as a virtual machine.
func (n *node) guests(image string) {
	n.Helper()
	n.shell(n.root, n.docs("cluster-setup.md", "kubectl create namespace infra-guests\n"))
	flags := []string{
		"--controllers=deployments,hosting", "--kubernetes-guests-namespace=infra-guests", "--kubernetes-guests-for=*",
		"--kubernetes-guests-agent-image=" + image, "--kubernetes-guests-address=" + os.Getenv("NODE_ADDRESS"),
		"--kubernetes-guests-image=localhost/guest:node",
	}
	var patch []string
	for _, f := range flags {
		patch = append(patch, fmt.Sprintf(`{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": %q}`, f))
	}
	n.shell(n.root, "kubectl -n "+namespace+" patch deployment infra-controller --type=json -p \"$PATCH\"", "PATCH=["+strings.Join(patch, ",")+"]")

	api := hosting.NewForConfigOrDie(n.config).HostingV1alpha1().ManagedDeployments()
	d := &v1alpha1.ManagedDeployment{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: v1alpha1.ManagedDeploymentSpec{
		Tenant: "did:web:tenant.example.com", Provider: "kubernetes", Identity: "web", Workloads: []v1alpha1.Workload{
			{Name: "main"},
			{Name: "machine", Image: "containerdisk://localhost/machine:node", Memory: new(resource.MustParse("192Mi")), Storage: new(resource.MustParse("256Mi"))},
		},
	}}
	if _, err := api.Create(n.Context(), d, metav1.CreateOptions{}); err != nil {
		n.Fatal(err)
	}
	testwait.Until(n, "the ManagedDeployment to become ready", func() error {
		is, err := api.Get(n.Context(), d.Name, metav1.GetOptions{})
		if err != nil || is.Status.Phase != v1alpha1.DeploymentReady {
			status, _ := json.Marshal(is.Status)
			return fmt.Errorf("%s, %w", status, err)
		}
		return nil
	})
	if err := api.Delete(n.Context(), d.Name, metav1.DeleteOptions{}); err != nil {
		n.Fatal(err)
	}
	testwait.Until(n, "the deletion of the ManagedDeployment", func() error {
		if _, err := api.Get(n.Context(), d.Name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Errorf("Get returned %w, want NotFound", err)
		}
		return nil
	})
}
