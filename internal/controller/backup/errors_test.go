package backup

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestReadOnlyStorageIsNamed(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "rows")
	w.storage.Backend = storage.ReadOnly(w.files)
	w.wait(time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonStorageUnavailable, "cannot write the backups")
	w.change("a", end)
	w.rent("b")
	w.settle()
	w.want("b", restored, v1alpha1.ReasonStorageUnavailable, "cannot write the backups")
}

func TestGuestThatStartedInTheWrongStorageIsToldToStage(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "rows")
	w.change("a", end)
	right := w.files
	w.useStorage(teststorage.NewMemory())
	w.serve("b", "nothing")
	w.useStorage(right)
	w.wait(time.Hour)
	w.want("b", backedUp, v1alpha1.ReasonSuperseded, "started empty", "copy what you need", "stage and request")
	w.equal("the newest backup", w.newest(), "1:rows")
}

func TestBothRemediesEndDamageThatPreventsBackups(t *testing.T) {
	for _, hasCopy := range []bool{true, false} {
		t.Run(fmt.Sprint("copy=", hasCopy), func(t *testing.T) {
			w := newWorld(t)
			w.serve("a", "rows").Files[dataPath] = "more rows"
			intact := w.files.Clone()
			require.NoError(t, w.files.Remove(t.Context(), repositoryName+"/config"))
			for _, delay := range []time.Duration{time.Hour, 48 * time.Hour} {
				w.wait(delay)
				w.want("a", backedUp, fault.ReasonRepositoryUnreadable, "config is missing")
			}
			if hasCopy {
				w.useStorage(intact)
				w.change("a", annotate(v1alpha1.AnnotationBackup, "now"))
			} else {
				w.useStorage(teststorage.NewMemory())
				w.change("a", annotate(v1alpha1.AnnotationClaimBackups, "now"))
			}
			w.want("a", backedUp, v1alpha1.ReasonBackedUp)
			w.equal("the newest backup", w.newest(), "1:more rows")
		})
	}
}
