package requester

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// withData returns a running guest with data, whose host keeps no disk.
func withData(t *testing.T) *scenario {
	s := held(t)
	s.addData(v1alpha1.DataActive, 1)
	s.Contract.Spec.Backup, s.PowerSupported = &v1alpha1.BackupLocation{Repository: "shop/db"}, new(true)
	s.requestPower(v1alpha1.AwardPower{OnPowerOff: v1alpha1.PowerOffStop})
	s.applyPower()
	return s
}

// applyPower plays a host that follows the award. It returns true if the guest runs afterwards.
func (s *scenario) applyPower() bool {
	s.decide()
	s.decide()
	receipt, want := s.Receipt.Value, powerOf(s.Contract.Status.Attempt)
	switch {
	case want.PowerState == v1alpha1.PowerStopped:
		receipt.Stop = &socialweb.MarketReceipt_Stop{Cause: market.StoppedByRequester}
	case want != market.ReadPower(receipt.Power):
		receipt.Stop = nil
	}
	receipt.Power = awardOf(s.Contract).Power
	s.decide()
	return receipt.Stop == nil
}

func (s *scenario) switchOff(cause string) {
	s.Receipt.Value.Stop = &socialweb.MarketReceipt_Stop{Cause: cause}
	s.decide()
}

func (s *scenario) stopGuest() {
	s.requestPower(v1alpha1.AwardPower{PowerState: v1alpha1.PowerStopped, OnPowerOff: v1alpha1.PowerOffStop})
}

func (s *scenario) releaseGuest() { s.Contract.Spec.Release = true }

// backUpForStop plays the backup controller.
func (s *scenario) backUpForStop() {
	data := s.Contract.Status.Data
	data.StopGeneration, data.StopBackup = s.Contract.Generation, &v1alpha1.StopBackup{ID: "0123", Settings: compute.BackupSettings(s.Contract)}
}

func TestGuestThatHasPoweredOffRunsOnceForTenMinutes(t *testing.T) {
	for name, begin := range map[string]func(*scenario){
		"stop":    (*scenario).stopGuest,
		"release": (*scenario).releaseGuest,
		"move":    func(s *scenario) { s.Contract.Spec.DataRole = v1alpha1.DataFenced },
	} {
		t.Run(name, func(t *testing.T) {
			s := withData(t)
			s.switchOff(market.StoppedByGuest)
			require.False(t, s.applyPower(), "nothing needs the last write yet")
			begin(s)
			require.True(t, s.applyPower())
			require.True(t, compute.StartedForBackup(s.Contract))
			require.Contains(t, condition(s.Contract.Status.Conditions, v1alpha1.ConditionPowerApplied).Message, "its services run")

			s.Now = s.Now.Add(compute.FinalBackupTimeout - time.Second)
			require.True(t, s.applyPower())
			for range 3 {
				s.Now = s.Now.Add(time.Hour)
				require.False(t, s.applyPower())
			}
			require.Nil(t, s.Contract.Status.Attempt.ClosedAt, "the disk has the only copy")
		})
	}
}

func TestBackupOfAStopServesTheRelease(t *testing.T) {
	s := withData(t)
	s.stopGuest()
	require.True(t, s.applyPower(), "the stop waits for its backup")
	s.backUpForStop()
	require.False(t, s.applyPower())
	s.releaseGuest()
	require.False(t, s.applyPower())
	require.Equal(t, "0123", compute.StopBackup(s.Contract))
}

func TestStartOutdatesTheBackupOfAStop(t *testing.T) {
	s := withData(t)
	s.stopGuest()
	s.backUpForStop()
	s.applyPower()
	s.requestPower(v1alpha1.AwardPower{OnPowerOff: v1alpha1.PowerOffStop})
	require.True(t, s.applyPower())
	s.switchOff(market.StoppedByGuest)
	require.Equal(t, compute.WriteOnDisk, compute.LastWriteOf(s.Contract))
}

func TestSomeGuestsAreNeverStartedForABackup(t *testing.T) {
	for name, switchOff := range map[string]func(*scenario){
		"suspended": func(s *scenario) { s.switchOff(market.StoppedByHost) },
		"--skip-backup": func(s *scenario) {
			s.switchOff(market.StoppedByGuest)
			metav1.SetMetaDataAnnotation(&s.Contract.ObjectMeta, v1alpha1.AnnotationSkipStopBackup, strconv.FormatInt(s.Contract.Generation+1, 10))
			s.stopGuest()
		},
		"stopped by an earlier release": func(s *scenario) {
			s.stopGuest()
			s.backUpForStop()
			s.applyPower()
			s.Contract.Status.Attempt.StopOutcome, s.Contract.Status.Data.StopBackup = "", nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := withData(t)
			switchOff(s)
			require.False(t, s.applyPower())
			s.releaseGuest()
			require.False(t, s.applyPower())
			require.Nil(t, s.Contract.Status.Attempt.BackupStart)
		})
	}
}
