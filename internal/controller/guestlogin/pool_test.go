package guestlogin

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

type conn struct {
	done chan struct{}
	end  func()
}

func (c conn) Done() <-chan struct{} { return c.done }

func (c conn) Close() error {
	c.end()
	return nil
}

// fixture has a pool and one guest, and runs on synctest's fake clock.
type fixture struct {
	Pool[conn]
	contract    v1alpha1.ComputeContract
	logins      int
	down, hangs bool
}

func withPool(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{}
		f.Dial = func(ctx context.Context, _ *v1alpha1.ComputeContract) (conn, error) {
			if f.logins++; f.hangs {
				<-ctx.Done()
			}
			if f.down || f.hangs {
				return conn{}, client.ErrLogin
			}
			done := make(chan struct{})
			return conn{done, sync.OnceFunc(func() { close(done) })}, nil
		}
		defer f.Close()
		test(t, f)
	})
}

func (f *fixture) borrow(ctx context.Context) (conn, error) {
	c, release, err := f.Borrow(ctx, &f.contract)
	if err == nil {
		release()
	}
	return c, err
}

func TestCallersShareOneConnectionUntilItIsIdle(t *testing.T) {
	withPool(t, func(t *testing.T, f *fixture) {
		first, release, err := f.Borrow(t.Context(), &f.contract)
		require.NoError(t, err)
		time.Sleep(time.Hour)
		release()
		for range 100 {
			time.Sleep(30 * time.Second)
			_, err := f.borrow(t.Context())
			require.NoError(t, err)
		}
		require.Equal(t, 1, f.logins)

		f.contract.Status.SSHHostKeys = []string{"another key"}
		second, err := f.borrow(t.Context())
		require.NoError(t, err)
		require.Equal(t, 2, f.logins)
		time.Sleep(IdleTimeout + time.Second)
		require.True(t, Ended(first) && Ended(second))
		require.Empty(t, f.controls)
	})
}

func TestLoginsBackOff(t *testing.T) {
	for name, down := range map[string]bool{"refused": true, "ended at once": false} {
		t.Run(name, func(t *testing.T) {
			withPool(t, func(t *testing.T, f *fixture) {
				f.down = down
				for range 36000 {
					if c, err := f.borrow(t.Context()); err == nil {
						c.end()
					} else if down {
						require.ErrorIs(t, err, client.ErrLogin)
					}
					time.Sleep(100 * time.Millisecond)
				}
				// The delay is a sixteenth of the outage so far. It is one second for 16 s, and reaches its limit after 480 s.
				const atFirst, whileGrowing, atLimit = 16, 56, (3600 - 480) / 30 // 16 s × (17/16)⁵⁶ ≈ 480 s
				require.InDelta(t, atFirst+whileGrowing+atLimit, f.logins, 10, "logins in an hour")

				f.down = false
				f.contract.Generation++
				_, err := f.borrow(t.Context())
				require.NoError(t, err)
			})
		})
	}
}

func TestACallerCanGiveUp(t *testing.T) {
	withPool(t, func(t *testing.T, f *fixture) {
		f.hangs = true
		first, cancel := context.WithCancel(t.Context())
		go f.borrow(first) //nolint:errcheck // it is canceled
		synctest.Wait()
		second, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		_, err := f.borrow(second)
		require.ErrorIs(t, err, client.ErrUnreachable)

		cancel()
		synctest.Wait()
		f.hangs = false
		_, err = f.borrow(t.Context())
		require.NoError(t, err, "a canceled login starts no backoff")
	})
}
