//go:build e2e

package qemu_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// qcow2 creates an image and returns its SHA-256 checksum.
func qcow2(t *testing.T, path string, args ...string) string {
	t.Helper()
	if output, err := exec.CommandContext(t.Context(), "qemu-img", append([]string{"create", "-q", "-f", "qcow2"}, append(args, path, "1M")...)...).CombinedOutput(); err != nil {
		t.Fatalf("qemu-img failed: %v: %s", err, output)
	}
	return digest(t, "sha256", path)
}

// digest returns the checksum of a file in the format that sha256sum or sha512sum prints.
func digest(t *testing.T, algorithm, path string) string {
	t.Helper()
	output, err := exec.CommandContext(t.Context(), algorithm+"sum", path).Output()
	must(t, err)
	return strings.Fields(string(output))[0]
}

func pending(err error) bool {
	code, _ := provider.CodeOf(err)
	return code == provider.CodeImageDownloading
}

// TestImagesThatAreRefused checks that Apply fails if an image is missing, invalid or has the wrong
// checksum.
func TestImagesThatAreRefused(t *testing.T) {
	images := t.TempDir()
	whole := qcow2(t, filepath.Join(images, "whole.qcow2"))
	part := qcow2(t, filepath.Join(images, "part.qcow2"), "-F", "raw", "-b", filepath.Join(images, "whole.qcow2"))
	text := filepath.Join(images, "text.qcow2")
	if err := os.WriteFile(text, []byte("not found, says a proxy"), 0o600); err != nil {
		t.Fatal(err)
	}
	served := httptest.NewServer(http.FileServer(http.Dir(images)))
	defer served.Close()
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer broken.Close()
	p := start(t, t.TempDir())
	for source, code := range map[string]string{
		served.URL + "/whole.qcow2#sha256=" + part:                     provider.CodeImageUnknown,
		served.URL + "/part.qcow2#sha256=" + part:                      provider.CodeImageUnknown,
		served.URL + "/text.qcow2#sha256=" + digest(t, "sha256", text): provider.CodeImageUnknown,
		served.URL + "/other.qcow2#sha256=" + whole:                    provider.CodeImageUnknown,
		"file://" + images + "/other.qcow2#sha256=" + whole:            provider.CodeImageUnknown,
		"file://" + images:                          provider.CodeImageUnknown,
		broken.URL + "/whole.qcow2#sha256=" + whole: provider.CodeImageUnavailable,
	} {
		d := &provider.Deployment{
			Ref: provider.Ref{Workspace: "default", Name: "web", Tenant: "did:web:a.example.com", Identity: "web"}, Generation: 1,
			Spec: &v1alpha1.ManagedDeploymentSpec{Workloads: []v1alpha1.Workload{{Name: "main", Image: source}}},
		}
		plan, err := p.Plan(d)
		if err != nil {
			t.Fatal(err)
		}
		testwait.Until(t, "the download", func() error {
			if err = p.Apply(t.Context(), d, plan, 1); pending(err) {
				return err
			}
			return nil
		})
		if got, _ := provider.CodeOf(err); got != code {
			t.Errorf("%s: code = %s, want %s", source, got, code)
		}
	}
}
