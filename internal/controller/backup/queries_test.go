package backup

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
)

// Reading the storage takes an hour.
func TestQueryRunsWhileItsClientWaits(t *testing.T) {
	read := func(ctx context.Context) (recovery.BackupAnswer, error) {
		select {
		case <-ctx.Done():
			return recovery.BackupAnswer{}, ctx.Err()
		case <-time.After(time.Hour):
			return recovery.BackupAnswer{KeyIndex: 7}, nil
		}
	}
	for name, tc := range map[string]struct {
		patience time.Duration
		want     recovery.BackupAnswer
	}{
		"the client waits":  {2 * time.Hour, recovery.BackupAnswer{KeyIndex: 7}},
		"the client leaves": {time.Minute, recovery.BackupAnswer{Error: errSlowQuery.Error()}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var last recovery.BackupAnswer
			client, leave := context.WithTimeout(t.Context(), tc.patience)
			defer leave()
			runQuery(t.Context(), &recovery.PendingQuery{ID: 1}, read, func(_ context.Context, a recovery.BackupAnswer) error {
				last = a
				return client.Err()
			})
			require.Equal(t, tc.want, last, name)
		})
	}
}
