package supervisor_test

import (
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
)

// The tests supervise real sandboxes. They cannot import package local themselves, because it imports this package.
func init() { supervisor.NewSandbox = local.NewKind }
