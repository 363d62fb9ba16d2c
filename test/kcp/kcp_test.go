package kcp

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	utilrand "k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	kcpartifacts "socialweb.computer/infra-apiserver/artifacts/kcp"
	"socialweb.computer/infra-apiserver/internal/kcp/setup"
	"socialweb.computer/infra-apiserver/internal/testutil/testdevcluster"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
	v1alpha1client "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// TestKCP tests the server behind a real kcp. It sets up the workspace that provides the APIExport,
// and binds the export in a second workspace. Other tests use a simulated shard, and this test
// repeats their checks.
func TestKCP(t *testing.T) {
	kcp := testdevcluster.NewKCP(t)
	kcp.Start(t)
	config, err := clientcmd.BuildConfigFromFlags(fmt.Sprintf("https://127.0.0.1:%d/clusters/root", kcp.Port), kcp.Kubeconfig())
	if err != nil {
		t.Fatal(err)
	}
	// Clients with the same CA and user share a transport. Get that transport, so that the cleanup
	// can close their idle connections.
	ofKCP, err := rest.TransportFor(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { utilnet.CloseIdleConnectionsFor(ofKCP) })
	// The test has its own server. kcp forwards requests only to a URL that begins with its own.
	port := 10*kcp.Port + 9
	serverURL := fmt.Sprintf("https://127.0.0.1:%d%s", port, prefix)
	e := newEnvAt(t, envOptions{data: signedAs(t, kcp.DataDir), shardCA: filepath.Join(kcp.DataDir, "pki", "shard-ca.crt"), port: port, accounts: 4})

	suffix := utilrand.String(5)
	universal := map[string]any{"name": "universal", "path": "root"}
	ofProvider, _, _ := newWorkspace(t, config, "infra-provider-"+suffix, universal)
	authorities, err := os.ReadFile(filepath.Join(e.data, "pki", "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	setUp := func() string {
		var out bytes.Buffer
		report, err := setup.Init(t.Context(), setup.Options{
			Config: ofProvider, URLs: []string{serverURL}, CABundle: authorities, Export: setup.DefaultExport, Timeout: setup.DefaultTimeout, Out: &out,
		})
		if err != nil || len(report.Faults) > 0 {
			t.Fatalf("kcp init: %v, %+v\n%s", err, report, out.String())
		}
		return out.String()
	}
	setUp()
	if again := setUp(); strings.Contains(again, "created") || strings.Contains(again, "configured") {
		t.Errorf("a second kcp init changed objects:\n%s", again)
	}

	_, path, _ := strings.Cut(ofProvider.Host, "/clusters/")
	ofConsumer, cluster, consumerWorkspace := newWorkspace(t, config, "infra-consumer-"+suffix, map[string]any{"name": setup.DefaultExport, "path": path})
	bind(t, ofConsumer, ofProvider)
	w := consumer(t, ofConsumer, cluster, e.account(t))
	e.mount(t, w)
	lifecycle(t, w, e.controller(t, cluster))

	// The controller runs with limited permissions: only those that the manifests in artifacts/kcp
	// grant in the provider workspace. The user has only the permissions required to use guests.
	e.host(t, w, kubeconfigOf(t, serviceAccount(t, ofProvider, "infra-apiserver")))
	user := consumer(t, guestsUser(t, ofConsumer), cluster, w.account)
	checkGuestLifecycle(t, e, user)

	// The export's maximalPermissionPolicy restricts even the workspace's administrator.
	w.create(t, "of-a-tenant", "in "+w.name)
	w.refused(t, request{method: http.MethodPatch, path: infras + "/of-a-tenant/status", kind: mergePatch, body: `{"status":{"phase":"Deployed"}}`}, http.StatusForbidden, "access denied")
	w.refused(t, request{method: http.MethodPost, path: groupPath + "/computecontracts",
		body: `{"apiVersion":"socialweb.computer/v1alpha1","kind":"ComputeContract","metadata":{"name":"x"},"spec":{"vmName":"vm.example"}}`}, http.StatusForbidden, "access denied")
	w.refused(t, request{method: http.MethodPut, path: computeContracts + "/x/log", kind: "text/plain", body: "x"}, http.StatusForbidden, "access denied")
	w.refused(t, request{path: groupPath + "/atprotorepos/" + repoName + "/market/com.atproto.repo.listRecords"}, http.StatusForbidden, "access denied")

	checkWorkspaceDeletion(t, e, user, consumerWorkspace.remove, consumerWorkspace.gone)
}

// signedAs creates a new data directory, and copies the CA from an existing one. The test cannot
// reuse the existing directory. A data directory belongs to one account, and each test run creates
// new accounts.
func signedAs(t *testing.T, of string) string {
	t.Helper()
	data := t.TempDir()
	if err := os.Mkdir(filepath.Join(data, "pki"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"ca.crt", "ca.key"} {
		b, err := os.ReadFile(filepath.Join(of, "pki", name))
		if err == nil {
			err = os.WriteFile(filepath.Join(data, "pki", name), b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return data
}

// controller returns a client for one workspace that connects directly to the server, as the
// controller does.
func (e *env) controller(t *testing.T, workspace string) v1alpha1client.SocialwebV1alpha1Interface {
	t.Helper()
	c := rest.CopyConfig(e.dev.Config)
	c.Host += "/clusters/" + workspace
	client, err := versioned.NewForConfig(c)
	if err != nil {
		t.Fatal(err)
	}
	return client.SocialwebV1alpha1()
}

// kcpWorkspace identifies a Workspace object, which is stored in the parent workspace.
type kcpWorkspace struct {
	all  dynamic.ResourceInterface
	name string
}

// remove deletes the workspace if it exists.
func (w *kcpWorkspace) remove(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), waitTimeout) // This must also work after the test's context is canceled.
	defer cancel()
	if err := w.all.Delete(ctx, w.name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
		t.Errorf("workspace %s: %v", w.name, err)
	}
}

// gone returns nil once the workspace is deleted.
func (w *kcpWorkspace) gone(ctx context.Context) error {
	o, err := w.all.Get(ctx, w.name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err == nil {
		err = fmt.Errorf("the workspace still exists: %v", o.Object["status"])
	}
	return err
}

// newWorkspace creates a child workspace of parent, with the given workspace type. It returns the
// new workspace's config and the name of its logical cluster. The workspace is deleted when the
// test ends.
func newWorkspace(t *testing.T, parent *rest.Config, name string, of map[string]any) (c *rest.Config, cluster string, made *kcpWorkspace) {
	t.Helper()
	client, err := dynamic.NewForConfig(parent)
	if err != nil {
		t.Fatal(err)
	}
	made = &kcpWorkspace{client.Resource(schema.GroupVersionResource{Group: "tenancy.kcp.io", Version: "v1alpha1", Resource: "workspaces"}), name}
	if _, err := made.all.Create(t.Context(), &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "Workspace", "metadata": map[string]any{"name": name}, "spec": map[string]any{"type": of},
	}}, metav1.CreateOptions{}); err != nil {
		t.Fatalf("workspace %s: %v", name, err)
	}
	t.Cleanup(func() { made.remove(t) })
	c = rest.CopyConfig(parent)
	waitFor(t, "workspace "+name, func() error {
		o, err := made.all.Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		phase, _, _ := unstructured.NestedString(o.Object, "status", "phase")
		c.Host, _, _ = unstructured.NestedString(o.Object, "spec", "URL")
		cluster, _, _ = unstructured.NestedString(o.Object, "spec", "cluster")
		if phase != "Ready" || c.Host == "" || cluster == "" {
			return fmt.Errorf("phase %q, URL %q, cluster %q", phase, c.Host, cluster)
		}
		return nil
	})
	return c, cluster, made
}

// bind binds the export with the example APIBinding from artifacts/kcp, and waits until the binding
// is Bound.
func bind(t *testing.T, c, exporter *rest.Config) {
	t.Helper()
	objects, err := kcpartifacts.Objects("examples/apibinding.yaml")
	if err != nil || len(objects) != 1 {
		t.Fatalf("got %d bindings and error %v, want 1 binding", len(objects), err)
	}
	binding := objects[0]
	_, path, _ := strings.Cut(exporter.Host, "/clusters/")
	if err := unstructured.SetNestedField(binding.Object, path, "spec", "reference", "export", "path"); err != nil {
		t.Fatal(err)
	}
	client, err := dynamic.NewForConfig(c)
	if err != nil {
		t.Fatal(err)
	}
	bindings := client.Resource(schema.GroupVersionResource{Group: "apis.kcp.io", Version: "v1alpha2", Resource: "apibindings"})
	if _, err := bindings.Create(t.Context(), binding, metav1.CreateOptions{}); err != nil {
		t.Fatalf("binding: %v", err)
	}
	waitFor(t, "the binding", func() error {
		o, err := bindings.Get(t.Context(), binding.GetName(), metav1.GetOptions{})
		if err != nil {
			return err
		}
		if phase, _, _ := unstructured.NestedString(o.Object, "status", "phase"); phase != "Bound" {
			return fmt.Errorf("status %v", o.Object["status"])
		}
		return nil
	})
}
