package supervisor

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testleak.Main(m)
}
