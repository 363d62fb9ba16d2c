package repository

import (
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

const day = 24 * time.Hour

// Policy selects the snapshots that pruning keeps.
type Policy struct {
	// KeepDays is a number of days (in UTC) that have a backup. If it is not positive, nothing expires.
	KeepDays int
	// Keep lists snapshots that are in use, such as one that is being restored.
	Keep []format.ID
	// Full means that backups fail for lack of space. The last 24 hours then end now, because the latest backup no longer advances.
	Full bool
	// DropDamaged also removes the snapshots that lack data, except those in Keep. It has no effect unless the newest one is intact.
	DropDamaged bool
}

// Expired returns the snapshots that the policy does not keep. The list must be sorted as Repository.Snapshots sorts it.
// These snapshots are kept:
//
//   - the newest snapshot, the newest consistent snapshot, the newest consistent snapshot with any data, and those that restic wrote;
//   - all snapshots of the last 24 hours;
//   - on each of the last KeepDays days that have a backup: the manual and final backups, the inconsistent backups with which
//     an earlier generation ended, the last backup, and the last consistent backup;
//   - copies, for KeepDays days.
//
// A wrong clock cannot erase the history. The 24 hours end at the latest backup, days without a backup do not count, and
// backups from the future are kept without counting as days.
func Expired(list Snapshots, policy Policy, now time.Time) Snapshots {
	if policy.KeepDays < 1 {
		return nil
	}
	latest, days := recentDays(list, policy.KeepDays, now)
	recent := latest.Add(-day)
	if policy.Full {
		recent = now.Add(-day)
	}
	var expired Snapshots
	// The list has the newest snapshot first, so the first snapshot of a day is the day's last backup.
	seen, seenConsistent := map[time.Time]bool{}, map[time.Time]bool{}
	// restorable contains the generations in which the loop has passed a consistent backup with data.
	restorable := map[int64]bool{}
	for i, s := range list {
		keep := i == 0 || s.Kind == "" || slices.Contains(policy.Keep, s.ID) || s.Time.After(recent)
		if s.Generation == 0 {
			keep = keep || latest.Sub(s.Time)/day < time.Duration(policy.KeepDays)
		} else {
			date := dateOf(s.Time)
			daily := !seen[date] || !s.Inconsistent && !seenConsistent[date]
			// A failover skips these backups, so only they contain the last writes of the lost guest.
			skipped := s.Inconsistent && s.Generation < list.Generation() && !restorable[s.Generation]
			lasting := skipped || s.Kind == Manual || s.Kind == Final
			if days[date] {
				keep = keep || daily || lasting
			}
			seen[date] = true
			if !s.Inconsistent {
				keep = keep || len(seenConsistent) == 0
				seenConsistent[date] = true
			}
			if !s.Inconsistent && s.Size > 0 {
				keep = keep || len(restorable) == 0
				restorable[s.Generation] = true
			}
		}
		if !keep {
			expired = append(expired, s)
		}
	}
	return expired
}

func dateOf(t time.Time) time.Time { return t.UTC().Truncate(day) }

// recentDays returns the time of the latest backup that is not in the future, and the last n days that have such a backup.
func recentDays(list Snapshots, n int, now time.Time) (latest time.Time, days map[time.Time]bool) {
	var times []time.Time
	for _, s := range list {
		if s.Generation > 0 && !s.Time.After(now) {
			times = append(times, s.Time)
		}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	days = map[time.Time]bool{}
	for i, t := range times {
		if i == 0 {
			latest = t
		}
		if len(days) < n {
			days[dateOf(t)] = true
		}
	}
	return latest, days
}
