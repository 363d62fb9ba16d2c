package repostore

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"testing"

	"go.uber.org/goleak"
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
)

// TestMain runs the tests, stops the shared etcd, and checks for leaked goroutines. In a child
// process of the crash matrix, it runs the child's operation instead.
func TestMain(m *testing.M) {
	if spec := os.Getenv(crashChildEnv); spec != "" {
		if err := runCrashChild(spec); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	wait.ForeverTestTimeout = testTimeout // The upstream suite's default is 30 seconds.
	// Many tests spend most of their time waiting, so run more tests in parallel than there are
	// cores. A -parallel flag overrides this value, because m.Run parses the command line later.
	if err := flag.Set("test.parallel", strconv.Itoa(max(6, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	code := m.Run()
	testetcd.Stop()
	if code == 0 {
		if err := testleak.Find(ignoredLeaks()...); err != nil {
			fmt.Fprintln(os.Stderr, "leaked goroutines:", err)
			code = 1
		}
	}
	os.Exit(code)
}

// ignoredLeaks lists goroutines that dependencies start. Some of them run for the whole life of the
// process. Others exit within seconds, such as the Cacher's timer after a consistent read.
func ignoredLeaks() []goleak.Option {
	return []goleak.Option{
		goleak.IgnoreAnyFunction("github.com/ipfs/go-log/writer.(*MirrorWriter).logRoutine"),
		goleak.IgnoreAnyFunction("k8s.io/klog/v2.(*flushDaemon).run.func1"),
		goleak.IgnoreAnyFunction("k8s.io/apiserver/pkg/storage/cacher.(*watchCache).waitUntilFreshLocked.func2"),
		goleak.IgnoreAnyFunction("go.opencensus.io/stats/view.(*worker).start"),
		// This goroutine leaks if a watch stops while the upstream store is reading its initial
		// list. The etcd client sends on a channel without checking the context.
		goleak.IgnoreAnyFunction("go.etcd.io/etcd/client/v3.(*kv).GetStream.func1"),
	}
}
