//go:build e2e

package lifecycle

import (
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

var plane *harness.Plane

func TestMain(m *testing.M) {
	harness.Main(m, &plane, harness.Options{
		NoControllerManager: true,
		// The shutdown delay is much longer than EndpointDelay, because removing an endpoint can
		// take longer than planned on a busy machine.
		ReplicaFlags:  []string{"--shutdown-delay-duration=4s", "--shutdown-watch-termination-grace-period=2s"},
		EndpointDelay: 500 * time.Millisecond,
	})
}
