package backup

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestMountsAreListedBeforeAMoveAndUntilAllAreSaved(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	a.Unsaved = []string{"/uploads", "not a path"}
	w.change("a", func(c *v1alpha1.ComputeContract) { c.Spec.Prepare = project.Program })
	w.wait(time.Hour)
	require.False(t, compute.OmitsMounts(w.get("a")), "a scheduled backup does not ask")

	w.fail("a", "UnsavedMounts", context.DeadlineExceeded)
	w.change("a", func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Request = "move" })
	require.True(t, w.data("a").MountsUnknown)
	require.Equal(t, "move", w.data("a").ObservedRequest, "the data is stored")

	w.fail("a", "UnsavedMounts", nil)
	w.wait(flawedRetryDelay)
	require.Equal(t, []string{"/uploads"}, w.data("a").UnsavedMounts)

	a.Unsaved = nil
	w.wait(time.Hour)
	require.False(t, compute.OmitsMounts(w.get("a")))
}
