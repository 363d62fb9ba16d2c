package harness

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"text/template"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ServerName is the name in the replicas' serving certificate.
const ServerName = testplane.ServerName

// APIServices is the resource of APIService objects.
var APIServices = schema.GroupVersionResource{Group: "apiregistration.k8s.io", Version: "v1", Resource: "apiservices"}

// APIServiceName is the name of this server's APIService.
const APIServiceName = "v1alpha1.socialweb.computer"

//go:embed service.yaml
var serviceManifest string

// account creates the replicas' ServiceAccount and permissions, and writes a kubeconfig with its
// token.
func (p *Plane) account(ctx context.Context) error {
	var args []string
	for _, name := range testplane.AccountManifests {
		args = append(args, "-f", filepath.Join(p.root, filepath.FromSlash(testplane.DeployBase), name))
	}
	if err := p.apply(ctx, nil, args...); err != nil {
		return err
	}
	token, err := p.token(ctx, ServiceAccount)
	if err != nil {
		return err
	}
	c := p.Anonymous()
	c.BearerTokenFile = token
	return testplane.WriteKubeconfig(p.file("replica.kubeconfig"), c)
}

// register creates the Service, EndpointSlice and APIService, and waits until the aggregator serves
// the API.
func (p *Plane) register(ctx context.Context) error {
	manifest, err := p.service()
	if err != nil {
		return err
	}
	if err := p.apply(ctx, manifest, "-f", "-"); err != nil {
		return err
	}
	p.slice.setWanted(true)
	return testchild.Eventually(ctx, func(ctx context.Context) error { return p.availableIs(ctx, true) })
}

// availableIs returns nil if the APIService's Available condition equals want. If want is true,
// kube-apiserver must also serve the API.
func (p *Plane) availableIs(ctx context.Context, want bool) error {
	got, message, err := p.available(ctx)
	if err == nil && got != want {
		err = fmt.Errorf("APIService %s: Available is %t: %s", APIServiceName, got, message)
	}
	if err != nil || !want {
		return err
	}
	return testplane.Served(ctx, p.Config(), v1alpha1.SchemeGroupVersion)
}

// available reads the APIService's Available condition.
func (p *Plane) available(ctx context.Context) (available bool, message string, err error) {
	o, err := p.clients.Dynamic.Resource(APIServices).Get(ctx, APIServiceName, metav1.GetOptions{})
	if err != nil {
		return false, "", err
	}
	conditions, _, err := unstructured.NestedSlice(o.Object, "status", "conditions")
	for _, c := range conditions {
		if c, ok := c.(map[string]any); ok && c["type"] == "Available" {
			return c["status"] == "True", fmt.Sprint(c["reason"], ": ", c["message"]), err
		}
	}
	return false, "no condition", err
}

// service returns the manifest of the Service, EndpointSlice and APIService.
func (p *Plane) service() (io.Reader, error) {
	t, err := template.New("").Parse(serviceManifest)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = t.Execute(&out, map[string]any{
		"ClusterIP": p.net.host(serviceHost), "Port": servicePort, "TargetPort": replicaPort,
		"CABundle": base64.StdEncoding.EncodeToString(p.pki.Serving.PEM), "Hosting": p.options.Hosting,
	})
	return &out, err
}

// apply runs kubectl apply as the admin.
func (p *Plane) apply(ctx context.Context, stdin io.Reader, args ...string) error {
	args = append([]string{"apply", "--server-side", "--kubeconfig", p.file("admin.kubeconfig"), "--cache-dir", p.file("kubectl")}, args...)
	cmd := exec.CommandContext(ctx, p.binary("kubectl"), args...)
	cmd.Stdin = stdin
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("kubectl apply: %w\n%s", err, out)
	}
	return nil
}

// endpoints returns the EndpointSlice entries that kube-controller-manager would create for pods.
// The addresses in the entries are never used, because the aggregator dials the Service's address.
func (p *Plane) endpoints() []discoveryv1.Endpoint {
	out := make([]discoveryv1.Endpoint, len(p.Replicas))
	for i, r := range p.Replicas {
		ready := p.Balancer.isReady(r.Addr)
		out[i] = discoveryv1.Endpoint{
			Addresses:  []string{fmt.Sprintf("192.0.2.%d", replicaHost+i)}, // An EndpointSlice cannot contain loopback addresses, so use a documentation range.
			Conditions: discoveryv1.EndpointConditions{Ready: &ready, Serving: &ready},
		}
	}
	return out
}

// writeSlice updates the EndpointSlice with the readiness of each replica.
func (p *Plane) writeSlice(ctx context.Context) error {
	endpoints := p.endpoints()
	patch, err := json.Marshal(map[string]any{"endpoints": endpoints})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err = p.clients.Core.DiscoveryV1().EndpointSlices(Namespace).Patch(ctx, ServiceName+"-1", types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		return err
	}
	return p.MirrorEndpoints(ctx, endpoints)
}
