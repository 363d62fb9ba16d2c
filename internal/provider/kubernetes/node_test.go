//go:build e2e

package kubernetes

import (
	"context"
	"crypto/rand"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// world is a test namespace in the single-node cluster that test/node/run.sh creates.
type world struct {
	testing.TB
	config       Config
	cluster      kubernetes.Interface
	namespace    string
	startTimeout time.Duration // how long a guest may take to start
}

func newWorld(t testing.TB) *world {
	t.Helper()
	return newWorldAt(t, "baseline")
}

// newWorldAt creates a test namespace that enforces the given level of the Pod Security Standards.
func newWorldAt(t testing.TB, level string) *world {
	t.Helper()
	file := os.Getenv("KUBECONFIG")
	if os.Getenv("NODE_ADDRESS") == "" {
		t.Fatal("there is no node: run `make e2e`, or go test -tags e2e -exec test/node/run.sh")
	}
	config, err := clientcmd.BuildConfigFromFlags("", file)
	if err != nil {
		t.Fatal(err)
	}
	config.QPS, config.Burst = 1000, 1000
	w := &world{TB: t, startTimeout: testwait.Timeout, cluster: kubernetes.NewForConfigOrDie(config), namespace: "guests-" + strings.ToLower(rand.Text()[:8])}
	w.config = Config{
		Cluster: config, Namespace: w.namespace, Tenants: []string{AnyTenant}, Address: os.Getenv("NODE_ADDRESS"),
		AgentImage: "localhost/infra-guest:node", Image: "localhost/guest:node", Nameservers: []net.IP{net.IPv4(192, 0, 2, 53)},
	}
	meta := metav1.ObjectMeta{Name: w.namespace, Labels: map[string]string{"pod-security.kubernetes.io/enforce": level}}
	if _, err := w.cluster.CoreV1().Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: meta}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	w.grant()
	t.Cleanup(func() {
		if err := w.cluster.CoreV1().Namespaces().Delete(context.Background(), w.namespace, metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
		transport, err := rest.TransportFor(config) // All clients share this transport.
		if err != nil {
			t.Fatal(err)
		}
		utilnet.CloseIdleConnectionsFor(transport)
	})
	testwait.Until(t, "the namespace's service account", func() error { // No pod is admitted until it exists.
		_, err := w.cluster.CoreV1().ServiceAccounts(w.namespace).Get(t.Context(), "default", metav1.GetOptions{})
		return err
	})
	return w
}

// hostingUser is the user that the providers impersonate.
const hostingUser = "infra-controller"

// grant gives hostingUser its permissions in the test namespace. They come from the role in
// artifacts/deploy.
func (w *world) grant() {
	w.Helper()
	manifests, err := os.ReadFile("../../../artifacts/deploy/base/controller-rbac.yaml")
	if err != nil {
		w.Fatal(err)
	}
	role := &rbacv1.ClusterRole{}
	for text := range strings.SplitSeq(string(manifests), "\n---\n") {
		if strings.Contains(text, "\n  name: infra-guests\n") {
			if err := yaml.UnmarshalStrict([]byte(text), role); err != nil {
				w.Fatal(err)
			}
		}
	}
	rbac := w.cluster.RbacV1()
	if _, err := rbac.Roles(w.namespace).Create(w.Context(), &rbacv1.Role{ObjectMeta: metav1.ObjectMeta{Name: role.Name}, Rules: role.Rules}, metav1.CreateOptions{}); err != nil {
		w.Fatal(err)
	}
	if _, err := rbac.RoleBindings(w.namespace).Create(w.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: role.Name}, RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: role.Name},
		Subjects: []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: hostingUser}},
	}, metav1.CreateOptions{}); err != nil {
		w.Fatal(err)
	}
}

// provider returns a new provider that has only the permissions from the deployment manifests.
func (w *world) provider(change ...func(*rest.Config)) *Provider {
	w.Helper()
	c := w.config
	c.Cluster = rest.CopyConfig(c.Cluster)
	c.Cluster.Impersonate.UserName = hostingUser
	for _, f := range change {
		f(c.Cluster)
	}
	p, err := New(c)
	if err != nil {
		w.Fatal(err)
	}
	return p
}

// stop deletes a guest's pod to simulate the loss of the pod's node.
func (w *world) stop(r provider.Ref, guest string) {
	w.Helper()
	api, now := w.cluster.CoreV1().Pods(w.namespace), int64(1)
	options := metav1.ListOptions{LabelSelector: labelDeployment + "=" + anchorName(r) + "," + labelGuest + "=" + guest}
	if err := api.DeleteCollection(w.Context(), metav1.DeleteOptions{GracePeriodSeconds: &now}, options); err != nil {
		w.Fatal(err)
	}
}
