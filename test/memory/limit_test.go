//go:build e2e

package memory

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/util/sleep"
	"socialweb.computer/infra-apiserver/lexicons"
)

var writing = flag.Duration("writing", 5*time.Minute, "how long the followed account writes")

func TestStandaloneOutlastsAFollowedAccountIn512MiB(t *testing.T) {
	s, other := newStandalone(t, 512<<20)
	s.follow(other)
	guest := func() string {
		return s.kubectl.Run(t, "get", "computecontracts", "-o=jsonpath={.items[*].metadata.uid}")
	}
	before := guest()

	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	written, records := 0, costlyRecords()
	writer.Go(func() {
		// The number of keys is a prime, so each key gets every shape in turn.
		for ; sleep.For(ctx, 50*time.Millisecond) == nil; written++ {
			in := object{"repo": other.DID, "collection": lexicons.Infra, "rkey": fmt.Sprint("r", written%211), "record": records[written%len(records)].value(written)}
			if err := other.Procedure(ctx, "com.atproto.repo.putRecord", in, &struct{}{}); ctx.Err() == nil && !assert.NoError(t, err) {
				return
			}
		}
	})
	listFor := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end) && sleep.For(ctx, time.Second) == nil; {
			require.Contains(t, s.kubectl.Run(t, "get", "infras"), "web")
		}
		t.Logf("%d MiB of data are mapped, and the peak resident size is %d MiB", s.memory().VmData>>20, s.memory().VmHWM>>20)
	}
	listFor(*writing)
	s.restart()
	listFor(*writing / 10)
	stop()
	writer.Wait()
	require.Greater(t, written, len(records))
	require.Contains(t, s.kubectl.Run(t, "get", "infra", "r0", "-o=jsonpath={.status.record.uri}"), other.DID)
	s.awaitGuest()
	require.Equal(t, before, guest())
}
