package supervisor_test

import (
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
)

// The tests supervise real sandboxes from package local. That package imports this one, so only
// this external test file can import it.
func init() { supervisor.NewSandbox = local.NewKind }
