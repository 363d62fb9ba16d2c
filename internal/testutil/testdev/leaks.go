package testdev

import (
	"go.uber.org/goleak"

	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
)

// Main runs a package's tests and fails if they leak a goroutine. It ignores library goroutines
// that never stop, or that stop by themselves a few seconds later.
func Main(m goleak.TestingM) {
	testleak.Main(withPostgres{m},
		// A dependency of indigo starts this logger.
		goleak.IgnoreTopFunction("github.com/ipfs/go-log/writer.(*MirrorWriter).logRoutine"),
		// The generic API server starts its "log" health check once per process.
		goleak.IgnoreTopFunction("k8s.io/apimachinery/pkg/util/wait.BackoffUntilWithContext"),
		// Neither certmagic's rate limiter nor Pebble's validator can be stopped.
		goleak.IgnoreAnyFunction("github.com/caddyserver/certmagic.(*RingBufferRateLimiter).loop"),
		goleak.IgnoreTopFunction("github.com/letsencrypt/pebble/v2/va.VAImpl.processTasks"),
		// A consistent read leaves its 3 s timer running after it has returned.
		goleak.IgnoreTopFunction("k8s.io/apiserver/pkg/storage/cacher.(*watchCache).waitUntilFreshLocked.func2"),
	)
}
