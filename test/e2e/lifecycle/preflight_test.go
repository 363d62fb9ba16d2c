//go:build e2e

package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// C38: If the server's service account has no permissions, the server waits. Both its log and
// /readyz name each missing object, with a command to create that object. The test runs those
// commands, and the server becomes ready without a restart. If the server cannot determine whether
// it has a permission, it only logs one warning.
func TestMissingRightsAreNamed(t *testing.T) {
	t.Parallel()
	name := harness.Name(t)
	plane.ServiceAccount(t, name)
	namespace(t, name)
	if _, err := plane.Admin().Core.CoreV1().Secrets(name).Create(t.Context(),
		&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "serving"}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	g := plane.Guest(t, harness.GuestOptions{
		Account: name, OwnCertificate: true,
		Flags: []string{"--serving-cert-secret=" + name + "/serving", "--credentials-namespace=" + name},
	})
	want := []string{
		"RoleBinding kube-system/infra-apiserver-authentication-reader", "ClusterRoleBinding infra-apiserver:system:auth-delegator",
		"ClusterRole or ClusterRoleBinding infra-apiserver ", "Role or RoleBinding " + name + "/serving",
	}
	warning := "fault=\"Role or RoleBinding " + name + "/infra-apiserver"
	readyz := waitsFor(t, g, "kube-apiserver", want...)
	harness.Eventually(t, func(context.Context) error {
		for _, w := range want {
			if n := strings.Count(plane.Log(t, g.Name), "because=\""+w); n == 0 {
				return fmt.Errorf("%q is not in the log", w)
			}
		}
		return nil
	})
	if status, body, err := g.Get(t.Context(), "/livez"); err != nil || status != http.StatusOK {
		t.Errorf("livez while waiting = %d %s %v, want 200", status, body, err)
	}
	if status, body, err := g.Get(t.Context(), "/apis/socialweb.computer/v1alpha1/infras"); err != nil || status != http.StatusServiceUnavailable || !strings.Contains(body, "auth-delegator") {
		t.Errorf("API response while waiting = %d %s %v, want a 503 that names the missing binding", status, body, err)
	}
	for i, command := range remedies(readyz) {
		// The harness's replicas already use objects with these names.
		plane.Shell(t, strings.ReplaceAll(command, "infra-apiserver", name))
		if i == 0 {
			waitsFor(t, g, "kube-apiserver", want[1:]...)
		}
	}
	harness.Eventually(t, g.Ready)
	if n := strings.Count(plane.Log(t, g.Name), warning); n != 1 {
		t.Errorf("got %d warnings about the credentials, want 1", n)
	}
}

// waitsFor waits until /readyz reports a failure of the given check, and the response contains all
// the texts. It returns the response.
func waitsFor(t *testing.T, g *harness.Guest, need string, texts ...string) string {
	t.Helper()
	var readyz string
	harness.Eventually(t, func(ctx context.Context) error {
		err := g.Ready(ctx)
		if err == nil {
			return errors.New("the server is ready, want it to be waiting")
		}
		readyz = err.Error()
		for _, text := range append(texts, "[-]"+need+" failed") {
			if !strings.Contains(readyz, text) {
				return fmt.Errorf("%q is not in: %w", text, err)
			}
		}
		return nil
	})
	return readyz
}

// remedies extracts the suggested command line for each fault from a /readyz response.
func remedies(readyz string) []string {
	// "; " separates both the faults and the commands within one remedy.
	readyz = strings.ReplaceAll(readyz, "; Role", ";\nRole")
	readyz = strings.ReplaceAll(readyz, "; ClusterRole", ";\nClusterRole")
	var out []string
	for _, m := range regexp.MustCompile(`to fix: (kubectl .*)`).FindAllStringSubmatch(readyz, -1) {
		out = append(out, strings.TrimSuffix(m[1], ";"))
	}
	return out
}

// namespace creates a namespace that exists until the control plane stops.
func namespace(t *testing.T, name string) {
	t.Helper()
	if _, err := plane.Admin().Core.CoreV1().Namespaces().Create(t.Context(),
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
}
