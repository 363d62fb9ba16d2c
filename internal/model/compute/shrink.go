package compute

import (
	"fmt"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// minShrunkenSize is the size below which only a loss of all data counts.
const minShrunkenSize = 1 << 20

// Shrank reports whether nearly all data is gone: everything, or more than nine tenths.
func Shrank(was, is int64) bool {
	return was > 0 && is == 0 || was >= minShrunkenSize && is < was/10
}

// FullBackup is the last backup before a guest lost nearly all of its data.
type FullBackup struct {
	v1alpha1.Backup
	// KeptUntil is the time before which the backup is not pruned.
	KeptUntil time.Time
	// Remaining is the size of the newest backup.
	Remaining int64
}

// LastFullBackup returns nil unless the newest backup lacks nearly all data of an earlier one that is still
// kept. It ignores data that was left behind when another guest took over, which only a restore or a
// reported loss causes. The list has the newest backup first.
func LastFullBackup(backups []v1alpha1.Backup, data *v1alpha1.ContractData, now time.Time) *FullBackup {
	i := slices.IndexFunc(backups, func(b v1alpha1.Backup) bool { return Shrank(b.Size, backups[0].Size) })
	if i < 0 || backups[i].Generation != backups[i-1].Generation {
		return nil
	}
	full := &FullBackup{Backup: backups[i], KeptUntil: backups[i].Time.AddDate(0, 0, data.Days()), Remaining: backups[0].Size}
	if !now.Before(full.KeptUntil) {
		return nil
	}
	return full
}

// String describes the loss.
func (b *FullBackup) String() string {
	return fmt.Sprintf("the data has shrunk from %s to %s; the last full backup is %.8s from %s, and is kept until %s",
		units.FormatSize(b.Size), units.FormatSize(b.Remaining), b.ID, b.Time.UTC().Format(time.RFC3339), b.KeptUntil.UTC().Format(time.RFC3339))
}
