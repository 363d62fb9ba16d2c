package supervisor_test

import (
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
)

// The tests supervise real sandboxes from package local. Package local imports package supervisor,
// so an internal test file cannot import it without a cycle.
func init() { supervisor.NewSandbox = local.NewKind }
