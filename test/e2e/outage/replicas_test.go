//go:build e2e

package outage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// While all replicas are down, quotas and the core kubectl commands keep working. The content of a
// deleted namespace is still removed. If the garbage collector cannot look up an owner, it does not
// delete that owner's dependents. Requests for this API get 503, never a 404 or an empty list.
// Everything recovers when the replicas restart (helm/helm#6361, fluxcd/flux#1991,
// kyverno/kyverno#3244, kubernetes/kubernetes#127105).
func TestWithoutReplicas(t *testing.T) {
	f := plane.Family(t)
	uid := f.Ref.UID
	ns := namespaceWithContent(t)
	for _, r := range plane.Replicas {
		r.Kill(t)
	}
	plane.Available(t, false)
	mark := plane.Mark(t, "kube-controller-manager")
	stale, staleUID := staleDependent(t, f)

	t.Run("kubectl", func(t *testing.T) { coreCommands(t) })
	t.Run("this API", func(t *testing.T) {
		_, err := f.Infras().List(t.Context(), metav1.ListOptions{})
		if !apierrors.IsServiceUnavailable(err) {
			t.Errorf("LIST: %v, want 503", err)
		}
		if err := f.OwnerErr(t.Context()); !apierrors.IsServiceUnavailable(err) {
			t.Errorf("GET: %v, want 503", err)
		}
		if output := plane.Kubectl(t).Fails(t, "", "get", "infras", "--request-timeout=60s"); strings.Contains(output, "No resources found") {
			t.Errorf("kubectl get infras printed %s, want an error", output)
		}
	})
	t.Run("quota", func(t *testing.T) { quotaWorks(t) })

	// While any API group is missing from discovery, kube-controller-manager does not finish
	// deleting a namespace. It still deletes the namespace's content, and names the missing group
	// in a condition.
	deleteNamespace(t, ns)
	waitNamespace(t, ns, func(n *corev1.Namespace) error {
		for _, c := range n.Status.Conditions {
			if c.Type == corev1.NamespaceDeletionDiscoveryFailure && c.Status == corev1.ConditionTrue {
				if !strings.Contains(c.Message, "socialweb.computer") {
					return fmt.Errorf("the condition doesn't name our group: %s", c.Message)
				}
				return nil
			}
		}
		return fmt.Errorf("conditions %v", n.Status.Conditions)
	})
	if _, err := plane.Admin().Core.CoreV1().ConfigMaps(ns).Get(t.Context(), "content", metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("the namespace's content: got %v, want NotFound", err)
	}

	// Wait until the garbage collector has tried and failed to look up the stale ConfigMap's owner.
	// It must not have deleted either ConfigMap.
	collectorTried(t, mark, staleUID)
	if err := errors.Join(f.ConfigMapErr(t.Context()), configMapErr(t.Context(), stale)); err != nil {
		t.Errorf("a dependent was garbage collected during the outage: %v", err)
	}

	for _, r := range plane.Replicas {
		r.Start(t)
	}
	plane.Available(t, true)
	waitNamespace(t, ns, nil)
	harness.Eventually(t, func(ctx context.Context) error { return harness.IsGone(configMapErr(ctx, stale)) })
	if err := errors.Join(f.OwnerErr(t.Context()), f.InfraErr(t.Context()), f.ConfigMapErr(t.Context())); err != nil {
		t.Errorf("an object is missing after the outage: %v", err)
	}
	if o, err := f.Infras().Get(t.Context(), f.Name, metav1.GetOptions{}); err != nil || o.UID != uid {
		t.Errorf("the owner's uid is %s, was %s: %v", o.UID, uid, err)
	}
}

// coreCommands runs common kubectl commands without a discovery cache.
func coreCommands(t *testing.T) {
	t.Helper()
	name := harness.Name(t)
	k := plane.Kubectl(t)
	k.Run(t, "get", "pods,services", "-A", "--request-timeout=60s")
	k.Run(t, "create", "configmap", name, "--from-literal=a=b", "--request-timeout=60s")
	k.RunIn(t, `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"`+name+`"},"data":{"a":"c"}}`, "apply", "-f", "-", "--server-side", "--force-conflicts", "--request-timeout=60s")
	k.Run(t, "delete", "configmap", name, "--request-timeout=60s")
	r := k.Do(t, "", "api-resources", "--request-timeout=60s")
	if !strings.Contains(r.Out, "configmaps") || !strings.Contains(r.Out, "deployments") {
		t.Errorf("api-resources: exit %d\n%s%s", r.Code, r.Out, r.Err)
	}
}
