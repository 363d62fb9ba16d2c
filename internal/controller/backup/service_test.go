package backup

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func withPrepare(c *v1alpha1.ComputeContract) { c.Spec.Prepare = "#!/bin/sh" }

func TestNoDataArrivesBeforePrepareSucceeds(t *testing.T) {
	crashEverywhere(t, func(w *world) {
		w.serve("old", "rows")
		w.edit("old", end)
		next := w.rent("new", withPrepare)
		next.Preparation = guest.Preparation{State: guest.PrepareFailed, Message: "exit status 100"}
		w.settle()
		w.want("new", restored, v1alpha1.ReasonPrepareFailed, "exit status 100")
		w.equal("files", len(next.Files), 0)
		next.Preparation.State = guest.Prepared
		w.wait(maxUrgentDelay)
		w.equal("the file", next.Files[dataPath], "rows")
	})
}

func TestPrepareDoesNotRunInAnAdoptedGuest(t *testing.T) {
	w := newWorld(t)
	w.serve("old", "rows")
	w.edit("old", end)
	w.rent("adopted", adopt("old"), withPrepare).Files[dataPath] = "later"
	w.fail("adopted", "Prepare", errCrashed)
	w.wait(time.Hour)
	w.equal("the newest backup", w.newest(), "1:later")
}

func TestFailoverSkipsInconsistentBackups(t *testing.T) {
	for _, c := range []struct {
		name         string
		gap          time.Duration
		pause        int32
		reason, file string
	}{
		{"a recent consistent backup", time.Hour, 10, v1alpha1.ReasonPredecessorLost, "good"},
		{"an old consistent backup", 25 * time.Hour, 10, v1alpha1.ReasonInconsistent, ""},
		{"no pause", time.Hour, 0, v1alpha1.ReasonRestored, "torn"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w, pause := newWorld(t), func(cc *v1alpha1.ComputeContract) { cc.Spec.Data.MaxPauseSeconds = &c.pause }
			old := w.serve("old", "good", pause)
			old.Files[dataPath], old.Inconsistent = "torn", "a journal changed"
			w.wait(c.gap)
			w.edit("old", end)
			next := w.rent("new", pause)
			w.settle()
			w.want("new", restored, c.reason)
			w.equal("the file", next.Files[dataPath], c.file)
		})
	}
}

func TestFlawedBackupIsStoredButFailsItsRequest(t *testing.T) {
	for reason, spoil := range map[string]func(*world){
		v1alpha1.ReasonInconsistent:     func(w *world) { w.guests["a"].Inconsistent = "a journal changed" },
		v1alpha1.ReasonLinkOutsidePaths: func(w *world) { w.guests["a"].OutsideLinks = []string{"/srv/db/pg_wal -> /wal"} },
		v1alpha1.ReasonPathMissing: func(w *world) {
			w.edit("a", func(c *v1alpha1.ComputeContract) { c.Spec.Data.Paths = append(c.Spec.Data.Paths, "/typo") })
		},
	} {
		w := newWorld(t)
		w.serve("a", "rows")
		spoil(w)
		w.change("a", annotate(v1alpha1.AnnotationBackup, "1"))
		w.want("a", backedUp, reason)
		require.Contains(t, w.data("a").LastRequest.Error, w.data("a").Backups[0].ID[:8])
		count := len(w.data("a").Backups)
		for _, delay := range []time.Duration{time.Hour, flawedRetryDelay, flawedRetryDelay} {
			w.wait(delay)
		}
		w.equal("scheduled backups, including one retry", len(w.data("a").Backups)-count, 2)
	}
}

func TestBackupFollowsSlowUserData(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "half").Files[dataPath] = "installed"
	w.clock.Step(15 * time.Minute)
	w.change("a", func(c *v1alpha1.ComputeContract) {
		meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionConfigured).LastTransitionTime = metav1.NewTime(w.clock.Now())
	})
	w.equal("the newest backup", w.newest(), "1:installed")
}

func TestStopGivesUpItsBackupLikeARelease(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	w.fail("a", "Backup", transfer.ErrHookFailed)
	w.change("a", condition(v1alpha1.ConditionPowerApplied, metav1.ConditionFalse, v1alpha1.ReasonBackingUp),
		func(c *v1alpha1.ComputeContract) { c.Spec.PowerState, c.Generation = v1alpha1.PowerStopped, 2 })
	w.equal("waits at first", compute.AwaitsStopBackup(w.get("a")), true)
	w.wait(compute.FinalBackupTimeout)
	w.equal("waits and runs", []bool{compute.AwaitsStopBackup(w.get("a")), a.Running()}, []bool{false, true})
}

func TestFalseDoesNotSkipTheFinalBackup(t *testing.T) {
	for value, want := range map[string]string{"false": "1:last", "False": "1:last", "no": "1:last", "0": "1:last", "true": "1:first", "yes": "1:first"} {
		w := newWorld(t)
		w.serve("a", "first").Files[dataPath] = "last"
		w.change("a", annotate(v1alpha1.AnnotationSkipFinalBackup, value), release)
		w.equal("the newest backup with "+value, w.newest(), want)
	}
}

func TestReadBackDetectsAnUnreadableFinalBackup(t *testing.T) {
	w := newWorld(t)
	w.beginMove()
	w.files.SetFault(func(op teststorage.Op, name string) error {
		if op == teststorage.OpLoad && strings.Contains(name, "/data/") {
			return errCrashed
		}
		return nil
	})
	w.change("old", func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Verify = true })
	w.equal("verified", w.data("old").Verified, false)
	w.files.SetFault(nil)
	w.wait(maxUrgentDelay)
	w.equal("verified", w.data("old").Verified, true)
}

func TestPortThatDoesNotReturnIsReported(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	a.Listening.Own = []int32{80}
	w.change("a", annotate(v1alpha1.AnnotationExpectedPorts, "80,5432"))
	w.want("a", v1alpha1.ConditionPortsReturned, v1alpha1.ReasonPortsMissing, "port 5432,")
	a.Listening.Own = []int32{80, 5432}
	w.wait(portsInterval)
	w.want("a", v1alpha1.ConditionPortsReturned, v1alpha1.ConditionPortsReturned)
}

type secretsFunc func() (map[string][]byte, error)

func (f secretsFunc) Secret(context.Context, string, v1alpha1.SecretReference) (map[string][]byte, error) {
	return f()
}

func TestPrepareReceivesTheSecretOnlyIfItAsks(t *testing.T) {
	for script, want := range map[string]string{"#!/bin/sh": "", "#!/bin/sh\nls $INFRA_SECRETS": "value"} {
		w, missing := newWorld(t), errors.New("there is no Secret")
		w.r.Secrets = secretsFunc(func() (map[string][]byte, error) { return map[string][]byte{"key": []byte("value")}, missing })
		g := w.rent("new", func(c *v1alpha1.ComputeContract) {
			c.Spec.Prepare, c.Spec.SecretsRef = script, &v1alpha1.SecretReference{Name: "app"}
		})
		g.Preparation.State = guest.Prepared
		if w.settle(); want != "" {
			w.want("new", restored, v1alpha1.ReasonSecretMissing, "there is no Secret")
		}
		missing = nil
		w.wait(maxUrgentDelay)
		w.want("new", restored, v1alpha1.ReasonNothingToRestore)
		w.equal("the Secret", string(g.PreparedWith["key"]), want)
	}
}
