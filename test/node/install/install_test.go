//go:build e2e

package install

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
)

// namespace is the namespace of the installation.
const namespace = "infra-system"

// node gives administrator access to the cluster that test/node/run.sh creates.
type node struct {
	*testing.T
	root    string // the module's root directory
	config  *rest.Config
	cluster kubernetes.Interface
	infra   versioned.Interface
}

func newNode(t *testing.T) *node {
	t.Helper()
	if os.Getenv("NODE_ADDRESS") == "" {
		t.Fatal("there is no node: run `make e2e`")
	}
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		t.Fatal(err)
	}
	root, err := testkubectl.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	return &node{t, root, config, kubernetes.NewForConfigOrDie(config), versioned.NewForConfigOrDie(config)}
}

// in returns a copy of n for a subtest.
func (n *node) in(t *testing.T) *node {
	part := *n
	part.T = t
	return &part
}

// shell runs shell commands, such as those in the docs, and returns their output.
func (n *node) shell(dir, commands string, env ...string) string {
	n.Helper()
	// The program timeout ends the shell's children too, which would otherwise keep the output open.
	cmd := exec.Command("timeout", "--verbose", "--kill-after=10s", "6m", "bash", "-euo", "pipefail", "-c", commands)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), append(env, "PATH="+filepath.Join(n.root, "bin")+":"+os.Getenv("PATH"))...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		n.Fatalf("%s: %v\n%s\n%s", commands, err, out, n.state())
	}
	return string(out)
}

// state returns the pods and events, for failure messages.
func (n *node) state() string {
	cmd := exec.Command(filepath.Join(n.root, "bin", "kubectl"), "-n", namespace, "get", "pods,events", "--request-timeout=30s")
	out, _ := cmd.CombinedOutput()
	return string(out)
}

// image imports a container image into the node, under the name that the docs use. `make e2e`
// builds the image.
func (n *node) image(name string) string {
	n.Helper()
	layout := filepath.Join(n.root, "dist", "node")
	raw, err := os.ReadFile(filepath.Join(layout, "index.json"))
	if err != nil {
		n.Fatal(err)
	}
	var index struct {
		Manifests []struct {
			Digest      string
			Annotations map[string]string
		}
	}
	if err := json.Unmarshal(raw, &index); err != nil {
		n.Fatal(err)
	}
	m := index.Manifests[0]
	image := name + "@" + m.Digest
	n.shell(layout, "tar -cf - . | ctr images import --base-name "+name+" - && ctr images tag "+name+":"+m.Annotations["org.opencontainers.image.ref.name"]+" "+image)
	return image
}

// docs returns the first code block of a page in docs that starts with the given text.
func (n *node) docs(page, begin string) string {
	n.Helper()
	doc, err := os.ReadFile(filepath.Join(n.root, "docs", page))
	if err != nil {
		n.Fatal(err)
	}
	block := regexp.MustCompile("(?s)```\\w*\n *(" + regexp.QuoteMeta(begin) + ".*?)\n *```").FindSubmatch(doc)
	if block == nil {
		n.Fatalf("docs/%s has no commands that begin with %q", page, begin)
	}
	return string(block[1])
}

// ready returns the names of a component's ready pods.
func (n *node) ready(part string) []string {
	n.Helper()
	list, err := n.cluster.CoreV1().Pods(namespace).List(n.Context(), metav1.ListOptions{LabelSelector: "app.kubernetes.io/component=" + part})
	if err != nil {
		n.Fatal(err)
	}
	var out []string
	for i := range list.Items {
		p := &list.Items[i]
		if p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
		}) {
			out = append(out, p.Name)
		}
	}
	return out
}

// volume creates a local PersistentVolume for etcd. Like a cloud volume, it can be owned by a user
// other than root.
func (n *node) volume() {
	n.Helper()
	path := filepath.Join(os.Getenv("NODE_DIR"), "volume")
	if err := os.Mkdir(path, 0o700); err != nil {
		n.Fatal(err)
	}
	here := corev1.NodeSelectorRequirement{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpExists}
	if _, err := n.cluster.CoreV1().PersistentVolumes().Create(n.Context(), &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: "etcd"},
		Spec: corev1.PersistentVolumeSpec{
			Capacity: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("100Gi")}, AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			StorageClassName: "node", PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: path}},
			NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{here}}}}},
		},
	}, metav1.CreateOptions{}); err != nil {
		n.Fatal(err)
	}
}

// TestInstall runs the commands in docs/cluster-setup.md on an empty cluster, and creates a first object.
// It then checks that the installation survives a rolling update, the loss of pods and a restore of etcd.
// Finally, it enables the gateway, and runs guests in the cluster.
func TestInstall(t *testing.T) {
	n := newNode(t)
	serveDNS(t, os.Getenv("NODE_ADDRESS"), n.cluster)
	n.volume()
	checkout := t.TempDir()
	if err := os.Symlink(filepath.Join(n.root, "artifacts"), filepath.Join(checkout, "artifacts")); err != nil {
		t.Fatal(err)
	}
	image := n.image("registry.example.com/infra-apiserver")
	n.shell(checkout, n.docs("cluster-setup.md", "mkdir -p deploy/mine "), "IMAGE="+image)

	infras := n.infra.SocialwebV1alpha1().Infras()
	if _, err := infras.Create(t.Context(), &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "hello"}, Spec: v1alpha1.InfraSpec{Private: new(true)}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	get := func(ctx context.Context) error {
		_, err := infras.Get(ctx, "hello", metav1.GetOptions{})
		return err
	}

	t.Run("no request fails in a rolling update", func(t *testing.T) {
		n := n.in(t)
		updating, updated := context.WithCancel(t.Context())
		asked, failed := 0, make(chan error, 1)
		go func() {
			for ; updating.Err() == nil; asked++ {
				if err := get(t.Context()); err != nil {
					failed <- fmt.Errorf("request %d: %w", asked, err)
					return
				}
			}
			failed <- nil
		}()
		n.shell(checkout, "kubectl -n infra-system rollout restart deployment/infra-apiserver && kubectl -n infra-system rollout status deployment/infra-apiserver")
		updated()
		if err := <-failed; err != nil || asked == 0 {
			t.Errorf("got the error %v after %d requests, want at least one request and no error", err, asked)
		}
	})
	for _, part := range []string{"apiserver", "etcd"} {
		t.Run("the API survives the loss of a pod of "+part, func(t *testing.T) {
			n := n.in(t)
			before := n.ready(part)
			lost, now := before[0], int64(0)
			if err := n.cluster.CoreV1().Pods(namespace).Delete(t.Context(), lost, metav1.DeleteOptions{GracePeriodSeconds: &now}); err != nil {
				t.Fatal(err)
			}
			testwait.Until(t, "the pod to be replaced", func() error {
				if is := n.ready(part); len(is) < len(before) {
					return fmt.Errorf("ready pods = %v, want as many as %v\n%s", is, before, n.state())
				}
				return nil
			})
			testwait.Until(t, "the API to respond", func() error { return get(t.Context()) })
		})
	}
	t.Run("a snapshot of etcd is restored", func(t *testing.T) { n.in(t).restoreSnapshot() })
	t.Run("the gateway answers through its Service", func(t *testing.T) { n.in(t).gateway(checkout) })
	t.Run("it runs guests in the cluster", func(t *testing.T) { n.in(t).guests(image) })
}
