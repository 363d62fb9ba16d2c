package backup

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// withHistory runs a test with a fake clock, a bucket, and the guest "old", which has taken the given number of backups.
func withHistory(t *testing.T, backups int, test func(*testing.T, *world)) {
	newWorld(t).serve("old", "first") // The compressor's channels must not belong to the bubble.
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.storage.Backend = teststorage.Bucket{Memory: w.files}
		old := w.serve("old", "first")
		for i := range backups {
			old.Files[dataPath] = strconv.Itoa(i)
			w.change("old", annotate(v1alpha1.AnnotationBackup, strconv.Itoa(i)))
		}
		test(t, w)
	})
}

var verification = recovery.BackupRequest{BackupQuery: recovery.BackupQuery{Name: "shop", Contract: "db"}, Verify: true}

func TestDowntimeNeedsFewRequestsInARow(t *testing.T) {
	withHistory(t, 100, func(t *testing.T, w *world) {
		next := w.rent("new", role(v1alpha1.DataStandby))
		w.settle()
		w.guests["old"].Files[dataPath] = "last"
		var beforeFence int
		total := w.files.RoundTrips(func() {
			began := time.Now()
			w.guests["old"].Before = func(_ context.Context, method string) error {
				if method == "Backup" {
					beforeFence = int(time.Since(began) / teststorage.RoundTrip)
				}
				return nil
			}
			w.change("old", role(v1alpha1.DataFenced))
			w.change("new", succeed("old"))
		})
		w.equal("the file and the generation", []any{next.Files[dataPath], w.data("new").Generation}, []any{"last", 2})
		require.LessOrEqual(t, total-beforeFence, 24)
	})
}

func TestVerificationNeedsFewRequestsInARow(t *testing.T) {
	withHistory(t, 100, func(t *testing.T, w *world) {
		require.LessOrEqual(t, w.files.RoundTrips(func() {
			answer, err := Answer(t.Context(), w.storage, "", verification)
			require.NoError(t, err)
			require.Len(t, answer.Backups, 102)
		}), 13)
	})
}

// Each pack takes a minute, and is then unreadable.
func TestSlowVerificationDoesNotPass(t *testing.T) {
	withHistory(t, 1, func(t *testing.T, w *world) {
		w.files.SetFault(func(op teststorage.Op, name string) error {
			if op == teststorage.OpLoad && strings.Contains(name, "/data/") {
				time.Sleep(time.Minute)
				return errCrashed
			}
			return nil
		})
		_, err := Answer(t.Context(), w.storage, "", verification)
		require.ErrorIs(t, err, errCrashed)
	})
}

// The old guest has restarted and written. It accepts the login, but its check of the fence does not end.
func TestUnfinishedFenceCheckDoesNotPass(t *testing.T) {
	for _, cause := range []error{transfer.ErrStalled, fmt.Errorf("%w: %w", transfer.ErrDisconnected, client.ErrUnreachable)} {
		w := newWorld(t)
		old, next := w.beginMove()
		old.FenceID, old.Files[dataPath] = "", "after the restart"
		w.fail("old", "FenceState", cause)
		w.change("new", succeed("old"))
		w.want("new", restored, v1alpha1.ReasonRestoreFailed, "cannot confirm")
		w.fail("old", "FenceState", nil)
		w.wait(time.Minute)
		w.equal("the file", next.Files[dataPath], "after the restart")
	}
}
