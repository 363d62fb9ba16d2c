package repository

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

func TestExpired(t *testing.T) {
	t.Parallel()
	// Hours count from noon, so a day ends at hours 11, 35, 59 and so on.
	at := func(hour int) time.Time { return start.Add(time.Duration(hour) * time.Hour) }
	hourly := func(hours ...int) (list Snapshots) {
		for _, hour := range hours {
			list = append(list, Snapshot{Time: at(hour), Generation: 1, Kind: Scheduled})
		}
		return list
	}
	edit := func(list Snapshots, change func(Snapshots)) Snapshots {
		change(list)
		return list
	}
	// The second guest begins at hour 4 with the backup of hour 1.
	failover := func() Snapshots {
		list := hourly(0, 1, 2, 3, 4, 5, 100)
		for i := range list {
			list[i].Size, list[i].Generation, list[i].Inconsistent = 1, int64(1+i/4), i < 4 && i != 1
		}
		return list
	}
	for _, tc := range []struct {
		name string
		// list is in the order of writing.
		list      Snapshots
		policy    Policy
		now       int
		wantHours []int
	}{
		{name: "the last 24 hours and the last backup of each day stay", list: hourly(0, 1, 24, 25, 26, 47, 48), policy: Policy{KeepDays: 3}, now: 48, wantHours: []int{0, 24}},
		{name: "older days expire", list: hourly(0, 24, 48, 72), policy: Policy{KeepDays: 2}, now: 72, wantHours: []int{0, 24}},
		{name: "days without a backup do not count", list: hourly(0, 2400, 4800), policy: Policy{KeepDays: 3}, now: 4800},
		{name: "a clock far ahead expires nothing more", list: hourly(0, 24, 47, 48), policy: Policy{KeepDays: 3}, now: 900000},
		{name: "a clock far behind expires nothing", list: hourly(0, 1, 24, 48, 72), policy: oneDay, now: -400000},
		{name: "backups from the future do not count as days", list: hourly(0, 9000, 9024, 24, 48), policy: Policy{KeepDays: 3}, now: 48},
		{name: "a full repository gives up its hourly backups", list: hourly(10, 11, 12, 13, 14), policy: Policy{KeepDays: 30, Full: true}, now: 36, wantHours: []int{10, 12}},
		{name: "a full repository keeps its days if the clock is far ahead", list: hourly(0, 24, 48), policy: Policy{KeepDays: 3, Full: true}, now: 900000},
		{name: "a policy without days expires nothing", list: hourly(0, 1, 100), now: 100},
		{name: "a backup in use stays", list: hourly(0, 1, 100), policy: Policy{KeepDays: 1, Keep: []format.ID{{1}}}, now: 100, wantHours: []int{0}},
		{
			name:   "manual and final backups stay with their day",
			list:   edit(hourly(0, 24, 25, 26, 27, 100), func(l Snapshots) { l[0].Kind, l[1].Kind, l[2].Kind, l[3].Kind = Manual, Manual, Final, Claim }),
			policy: Policy{KeepDays: 2}, now: 100, wantHours: []int{0, 26},
		},
		{
			name:   "the last consistent backup of a day stays",
			list:   edit(hourly(0, 1, 2, 100), func(l Snapshots) { l[2].Inconsistent = true }),
			policy: Policy{KeepDays: 2}, now: 100, wantHours: []int{0},
		},
		{
			name:   "the newest consistent backup stays",
			list:   edit(hourly(0, 1, 50, 100), func(l Snapshots) { l[2].Inconsistent, l[3].Inconsistent = true, true }),
			policy: oneDay, now: 100, wantHours: []int{0, 50},
		},
		{
			name:   "the newest consistent backup with data outlives empty backups",
			list:   edit(hourly(0, 1, 2, 50, 100), func(l Snapshots) { l[0].Size, l[1].Size, l[2].Size, l[2].Inconsistent = 1, 1, 1, true }),
			policy: oneDay, now: 100, wantHours: []int{0, 2, 50},
		},
		{name: "the backups that a failover skipped stay with their day", list: failover(), policy: Policy{KeepDays: 2}, now: 100, wantHours: []int{0, 1, 4}},
		{name: "the backups that a failover skipped expire with their day", list: failover(), policy: oneDay, now: 100, wantHours: []int{0, 1, 2, 3, 4, 5}},
		{
			name:   "the highest generation stays although its time is the oldest",
			list:   edit(hourly(50, 100, 0), func(l Snapshots) { l[2].Generation, l[2].Inconsistent = 2, true }),
			policy: oneDay, now: 100, wantHours: []int{50},
		},
		{
			name:   "restic's snapshots stay, and copies expire",
			list:   edit(hourly(0, 1, 60, 100), func(l Snapshots) { l[0].Kind, l[0].Generation, l[1].Generation, l[2].Generation = "", 0, 0, 0 }),
			policy: Policy{KeepDays: 2}, now: 100, wantHours: []int{1},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			for i := range tc.list {
				tc.list[i].ID, tc.list[i].Sequence = format.ID{byte(i)}, int64(i)
			}
			tc.list.sort()
			var hours []int
			for _, s := range Expired(tc.list, tc.policy, at(tc.now)) {
				hours = append(hours, int(s.Time.Sub(start).Hours()))
			}
			slices.Sort(hours)
			require.Equal(t, tc.wantHours, hours)
		})
	}
}
