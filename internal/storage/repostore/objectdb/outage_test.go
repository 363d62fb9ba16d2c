package objectdb

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStoreThatReturnsSlowlyEndsItsOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		taking := func(d time.Duration) func(context.Context) error {
			return func(ctx context.Context) error {
				select {
				case <-ctx.Done():
					return ctx.Err()
				case <-time.After(d):
					return nil
				}
			}
		}
		w := &Watchdog{}
		require.Error(t, w.Read(t.Context(), taking(time.Hour)))
		for failed := 0; w.Read(t.Context(), taking(3*time.Second)) != nil; failed++ {
			require.Less(t, failed, 20)
		}
		require.NoError(t, w.Read(t.Context(), taking(3*time.Second)))
	})
}
