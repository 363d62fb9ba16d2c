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

// TestMain ends the shared etcd, then checks that nothing is left running. In a
// child of the crash matrix it runs that child instead.
func TestMain(m *testing.M) {
	if spec := os.Getenv(crashChildEnv); spec != "" {
		if err := runCrashChild(spec); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	wait.ForeverTestTimeout = patience // of upstream's suite: half a minute
	// Many tests mostly wait, so run more of them at once than there are cores. A -parallel flag
	// overrides this, because m.Run parses the command line later.
	if err := flag.Set("test.parallel", strconv.Itoa(max(6, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	code := m.Run()
	testetcd.Stop()
	if code == 0 {
		if err := testleak.Find(ignoredLeaks()...); err != nil {
			fmt.Fprintln(os.Stderr, "goroutines left behind:", err)
			code = 1
		}
	}
	os.Exit(code)
}

// ignoredLeaks are in packages that are not ours: they run from the start of a
// program to its end, or end by themselves within seconds of a consistent read
// (the Cacher's timer).
func ignoredLeaks() []goleak.Option {
	return []goleak.Option{
		goleak.IgnoreAnyFunction("github.com/ipfs/go-log/writer.(*MirrorWriter).logRoutine"),
		goleak.IgnoreAnyFunction("k8s.io/klog/v2.(*flushDaemon).run.func1"),
		goleak.IgnoreAnyFunction("k8s.io/apiserver/pkg/storage/cacher.(*watchCache).waitUntilFreshLocked.func2"),
		goleak.IgnoreAnyFunction("go.opencensus.io/stats/view.(*worker).start"),
		// A watch that ends while the stock store still reads its initial list leaves
		// the sender behind: etcd's client sends without looking at the context.
		goleak.IgnoreAnyFunction("go.etcd.io/etcd/client/v3.(*kv).GetStream.func1"),
	}
}
