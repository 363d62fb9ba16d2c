package provider

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyASeparateStartDropsStopOnPowerOff(t *testing.T) {
	stop := Power{StopOnPowerOff: true}
	for name, c := range map[string]struct {
		plans []Power
		want  bool
	}{
		"a restore drops the policy":              {[]Power{stop, {}}, true},
		"a restore also starts the guest":         {[]Power{{Stopped: true, StopOnPowerOff: true}, {}}, true},
		"that plan is replayed or rebuilt":        {[]Power{{Stopped: true, StopOnPowerOff: true}, {}, {}}, true},
		"a restore has an older restart token":    {[]Power{{RestartToken: "2", StopOnPowerOff: true}, {RestartToken: "1"}}, true},
		"a restore has no restart token":          {[]Power{{RestartToken: "2", StopOnPowerOff: true}, {}}, true},
		"the host's restore ends a suspension":    {[]Power{{Suspension: "unpaid", StopOnPowerOff: true}, {}}, true},
		"a suspension ends after a restore":       {[]Power{stop, {}, {Suspension: "unpaid"}, {}}, true},
		"a start requests the policy":             {[]Power{{Stopped: true}, stop}, true},
		"a start follows the change":              {[]Power{stop, {Stopped: true}, {}}, false},
		"a restart follows the change":            {[]Power{stop, {}, {RestartToken: "1"}}, false},
		"a suspension ends, and it was never set": {[]Power{{Suspension: "unpaid"}, {}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := &Ledger{}
			for _, power := range c.plans {
				require.NoError(t, l.SetPlan(1, &Plan{Power: power}))
			}
			require.Equal(t, c.want, l.StopOnPowerOff)
		})
	}
}

func TestPrecautionLastsOnlyForTheFirstBoot(t *testing.T) {
	stop := Power{StopOnPowerOff: true}
	for name, c := range map[string]struct {
		before []Power
		next   Power
		want   bool
	}{
		"the first change":         {[]Power{stop}, Power{}, true},
		"no change":                {nil, stop, false},
		"a change with a restart":  {nil, Power{RestartToken: "1"}, false},
		"a change with a stop":     {nil, Power{Stopped: true}, false},
		"a change after a restart": {[]Power{{RestartToken: "1", StopOnPowerOff: true}}, Power{RestartToken: "1"}, false},
		"Stop was requested again": {[]Power{{}, stop}, Power{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := &Ledger{KeptDisk: "disk"}
			require.NoError(t, l.Inherit(&KeptDisk{ID: "disk", Plan: &Plan{Guests: make([]PlannedGuest, 1), Power: stop}}, nil))
			for _, power := range c.before {
				require.NoError(t, l.SetPlan(1, &Plan{Power: power}))
			}
			require.Equal(t, c.want, l.DropsPrecaution(&Plan{Power: c.next}))
		})
	}
}
