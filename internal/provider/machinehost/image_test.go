package machinehost

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// TestParseImage checks that an image file requires a checksum, and that errors do not reveal the
// password in a URL.
func TestParseImage(t *testing.T) {
	file := filepath.Join(t.TempDir(), "debian.qcow2")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	sum := "#sha256=" + strings.Repeat("0a", 32)
	for source, fine := range map[string]bool{
		"https://example.com/debian.qcow2" + sum: true, "http://mirror.example/debian.qcow2" + sum: true,
		"file:///srv/images/debian.qcow2" + sum: true, "file:///srv/images/small": true,
		"https://example.com/debian.qcow2#sha512=" + strings.Repeat("0a", 64): true, "https://example.com/debian.qcow2#sha512=" + strings.Repeat("0a", 32): false,
		"file://" + file: false, "file:///srv/images/small#sha256=abc": false,
		"https://example.com/debian.qcow2": false, "https://example.com/debian.qcow2#sha256=12": false,
		"debian-13": false, "/srv/images/small": false, "file://srv/images/small": false, "ftp://example.com/debian.qcow2" + sum: false, "https:///debian.qcow2" + sum: false,
		"https://u:secret@example.com/debian.qcow2": false, "https://u:secret@exa mple.com/": false,
	} {
		i, err := parseImage(source)
		if (err == nil) != fine || fine && i.from.Fragment != "" {
			t.Errorf("parseImage(%q) = %+v, %v, want valid = %t and no fragment", source, i, err, fine)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("the error shows a password: %v", err)
		}
	}
}

func TestPlanAcceptsAnyRegion(t *testing.T) {
	_, err := new(Host).Plan(&provider.Deployment{Ref: provider.Ref{Region: "berlin"}, Spec: &v1alpha1.ManagedDeploymentSpec{}})
	require.NoError(t, err)
}
