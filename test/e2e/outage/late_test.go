//go:build e2e

package outage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/restmapper"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// The test deletes the APIService, lets a client cache the discovery data, and then recreates the
// APIService. The client must find this API without a restart, and the API's objects must still
// exist. While the APIService is missing, the deletion of a namespace must not wait for this API
// group (argoproj/argo-cd#28289, vmware-tanzu/velero#4027).
func TestLateRegistration(t *testing.T) {
	f := plane.Family(t)
	services := plane.Admin().Dynamic.Resource(harness.APIServices)
	service, err := services.Get(t.Context(), harness.APIServiceName, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if err := services.Delete(t.Context(), harness.APIServiceName, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	client, err := discovery.NewDiscoveryClientForConfig(plane.Config())
	if err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, func(context.Context) error {
		_, err := client.ServerResourcesForGroupVersion(v1alpha1.SchemeGroupVersion.String())
		if err == nil {
			return errors.New("the group is still in discovery")
		}
		return nil
	})
	mapper := restmapper.NewDeferredDiscoveryRESTMapper(memory.NewMemCacheClient(client))
	if m, err := mapper.RESTMapping(schema.GroupKind{Group: "apps", Kind: "Deployment"}); err != nil {
		t.Fatal(m, err)
	}
	k := plane.Kubectl(t)
	k.Run(t, "get", "configmaps")
	if output := k.Fails(t, "", "get", "infras"); !strings.Contains(output, "infras") {
		t.Errorf("kubectl get infras returned %s, want an error that names the resource", output)
	}
	ns := namespaceWithContent(t)
	deleteNamespace(t, ns)
	waitNamespace(t, ns, nil)

	again := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": service.GetAPIVersion(), "kind": service.GetKind(),
		"metadata": map[string]any{"name": service.GetName()}, "spec": service.Object["spec"],
	}}
	if _, err := services.Create(t.Context(), again, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	plane.Available(t, true)
	harness.Eventually(t, func(context.Context) error {
		m, err := mapper.RESTMapping(v1alpha1.SchemeGroupVersion.WithKind("Infra").GroupKind())
		switch {
		case meta.IsNoMatchError(err):
			mapper.Reset() // Clients with an in-memory discovery cache do the same.
		case err == nil && m.Resource.Resource != "infras":
			err = fmt.Errorf("mapped to %s", m.Resource)
		}
		return err
	})
	k.Run(t, "get", "infras", f.Name)
	harness.Eventually(t, func(context.Context) error { // The aggregator merges the OpenAPI document later.
		if r := k.Do(t, "", "explain", "infra.spec"); r.Code != 0 {
			return errors.New(r.Err)
		}
		return nil
	})
	if err := errors.Join(f.InfraErr(t.Context()), f.ConfigMapErr(t.Context())); err != nil {
		t.Errorf("a dependent was garbage collected while the APIService was missing: %v", err)
	}
}
