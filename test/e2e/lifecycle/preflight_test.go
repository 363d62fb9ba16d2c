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

// C38: In this test, the server's service account has no permissions, so the server must wait. The
// log and /readyz must name each missing RBAC object, and give a command that creates it. After the
// test runs those commands, the server must become ready without a restart. If the server cannot
// determine whether it has a permission, it logs one warning and does not wait.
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
		// Rename the objects in the command, because the harness's replicas already use the
		// original names.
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

// waitsFor waits until /readyz reports that the named check has failed. The response must also
// contain every string in texts. waitsFor returns that response.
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

// remedies parses a /readyz response, and returns the command line that the response suggests for
// each fault.
func remedies(readyz string) []string {
	// The response uses "; " between faults, but also between the commands that fix one fault. Put
	// each fault on its own line.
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
