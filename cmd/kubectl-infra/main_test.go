package main

import (
	"os/exec"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
)

// The plugin must not import the storage layer, which includes etcd and
// k8s.io/apiserver/pkg/storage. The linter checks only direct imports, so this test checks the
// indirect ones.
func TestPluginDoesNotImportStorage(t *testing.T) {
	testbinary.DependOn(t, ".")
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".").CombinedOutput()
	if err != nil {
		t.Fatalf("go list: %v: %s", err, out)
	}
	for path := range strings.FieldsSeq(string(out)) {
		if strings.HasPrefix(path, "go.etcd.io/") || path == "k8s.io/apiserver/pkg/storage" {
			t.Errorf("the plugin imports %s", path)
		}
	}
}
