package testreceiver

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/controller/notifier"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Clock is the clock of a notifier. It advances only in Pass.
type Clock struct{ *testingclock.FakeClock }

// RunNotifier runs a notifier until the test ends or stop is called.
func RunNotifier(t testing.TB, server *rest.Config, to notifier.Receivers) (c Clock, stop func()) {
	t.Helper()
	c = Clock{testingclock.NewFakeClock(time.Now())}
	n, err := notifier.New(notifier.Config{Server: server, Renting: true, Hosting: true, Receivers: to, Clock: c})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, n.Run(ctx)) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	c.awaitIdle(t)
	return c, stop
}

// Pass advances the clock in steps that are too short to count as sleep. The notifier finishes its work after each.
func (c Clock) Pass(t testing.TB, d time.Duration) {
	t.Helper()
	const step = 10 * time.Second
	for range d / step {
		c.Step(step)
		c.awaitIdle(t)
	}
}

// awaitIdle waits until both the notifier's loop and its detector of sleep wait for the clock.
func (c Clock) awaitIdle(t testing.TB) {
	t.Helper()
	testwait.Until(t, "an idle notifier", func() error {
		if n := c.Waiters(); n != 2 {
			return fmt.Errorf("the clock has %d waiters", n)
		}
		return nil
	})
}
