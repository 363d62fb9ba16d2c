package events

import (
	"testing"

	"go.uber.org/goleak"

	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
)

// TestMain checks that no test leaves a goroutine behind.
func TestMain(m *testing.M) {
	// A dependency of indigo starts this goroutine during initialization.
	testleak.Main(m, goleak.IgnoreTopFunction("github.com/ipfs/go-log/writer.(*MirrorWriter).logRoutine"))
}
