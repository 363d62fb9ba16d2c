package backup

import (
	"fmt"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// maxConsistentGap is how much older than the newest backup a consistent one may be to replace it
// without a user's choice.
const maxConsistentGap = 24 * time.Hour

// chooseSnapshot returns the backup for a new guest if the user has named none. The restore, the plan of a recovery
// and the recovered Secret all follow it. The list must not be empty. An error means that the user must choose.
func chooseSnapshot(snapshots repository.Snapshots, data *v1alpha1.ContractData) (choice, error) {
	newest := &snapshots[0]
	if !newest.Inconsistent || data.MaxPause() == 0 { // Without a pause, the user has accepted the risk.
		return choice{snapshot: newest}, nil
	}
	i := slices.IndexFunc(snapshots, func(s repository.Snapshot) bool {
		return s.Generation == newest.Generation && !s.Inconsistent && s.Size > 0
	})
	alternative := "its guest has no consistent one"
	if i >= 0 {
		s := &snapshots[i]
		if newest.Time.Sub(s.Time) <= maxConsistentGap {
			return choice{snapshot: s, skipped: newest}, nil
		}
		alternative = fmt.Sprintf("the last consistent one is %.8s from %s", s.ID.String(), timeText(s.Time))
	}
	return choice{}, fmt.Errorf("the newest backup, %.8s from %s, is inconsistent, and %s", newest.ID.String(), timeText(newest.Time), alternative)
}
