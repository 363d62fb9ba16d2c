// Package canary passes secrets through the whole product, and checks that they appear nowhere
// else.
package canary

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

// log contains this process's log at the default level.
var log testbinary.Buffer

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testbinary.CaptureLog(&log, "0")
	testdev.Main(m)
}
