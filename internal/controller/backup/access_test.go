package backup

import (
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func withSecret(name string) func(*v1alpha1.ComputeContract) {
	return func(c *v1alpha1.ComputeContract) { c.Spec.Backup.SecretRef = &v1alpha1.SecretReference{Name: name} }
}

// The Secret gets a wrong password, and is then deleted. Only the final backup may use the earlier password.
func TestFinalBackupUsesTheLastCredentialsThatWorked(t *testing.T) {
	w := newWorld(t)
	w.serve("db", "first", withSecret("own")).Files[dataPath] = "last"
	w.storage.Password = "wrong"
	w.wait(time.Hour)
	w.want("db", backedUp, v1alpha1.ReasonWrongPassword)
	w.storage.Err = storage.ErrUnavailable
	w.wait(maxRoutineDelay)
	w.want("db", backedUp, v1alpha1.ReasonStorageUnavailable)

	w.change("db", release)
	w.equal("finished", w.data("db").Finished, true)
	w.equal("the newest backup", w.newest(), "1:last")
}

func TestReleaseWithoutCredentialsReportsTheSecret(t *testing.T) {
	for name, loseCredentials := range map[string]func(*world){
		"restart":        (*world).restart,
		"another Secret": func(w *world) { w.edit("db", withSecret("own-2")) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.serve("db", "first", withSecret("own")).Files[dataPath] = "last"
			w.storage.Err = storage.ErrUnavailable
			loseCredentials(w)
			w.change("db", release)
			w.want("db", backedUp, v1alpha1.ReasonStorageUnavailable, "the Secret own", "restore that Secret")
			w.equal("finished", w.data("db").Finished, false)

			w.storage.Err = nil
			w.wait(maxUrgentDelay)
			w.equal("the newest backup", w.newest(), "1:last")
		})
	}
}
