// Package canary sends secrets all the way through the product, and looks for them wherever
// they must not be.
package canary

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

// log of everything in this process, at the default level.
var log testbinary.Buffer

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testbinary.CaptureLog(&log, "0")
	testdev.Main(m)
}
