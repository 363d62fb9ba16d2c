package watchresume

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
)

// testTimeout is long enough for a heavily loaded machine.
const testTimeout = time.Minute

var roots atomic.Int64

// newRoot returns a unique key prefix for a test.
func newRoot() string { return fmt.Sprintf("/test-%d", roots.Add(1)) }

func TestMain(m *testing.M) {
	code := m.Run()
	testetcd.Stop()
	if code == 0 {
		if err := testleak.Find(goleak.IgnoreAnyFunction("k8s.io/klog/v2.(*flushDaemon).run.func1")); err != nil {
			fmt.Fprintln(os.Stderr, "goroutines left behind:", err)
			code = 1
		}
	}
	os.Exit(code)
}
