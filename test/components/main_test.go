package components

import (
	"os"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	if spec := os.Getenv(childVariable); spec != "" {
		runChild(spec)
	}
	testdev.Main(m)
}
