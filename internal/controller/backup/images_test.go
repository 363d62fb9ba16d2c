package backup

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/controller/backup/backuptest"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestGuestWithAnOlderBackupGetsTheNewestPins(t *testing.T) {
	w, archive := newWorld(t), []byte("the deployed project")
	w.r.Secrets = fixedSecret{project.KeyArchive: archive}
	want := &project.ImageRecord{Revision: project.Digest(archive), Pins: []byte("pins"), Pulls: []byte("rejections")}
	pins, pulls := project.State+"/"+want.Revision+"/"+project.PinsFile, project.State+"/"+project.PullsFile
	paths := func(c *v1alpha1.ComputeContract) { c.Spec.Data.Paths = []string{dataPath, pins, pulls} }
	start := func(name string, changes ...func(*v1alpha1.ComputeContract)) *backuptest.Guest {
		g := w.rent(name, append(changes, paths, func(c *v1alpha1.ComputeContract) {
			c.Spec.Prepare, c.Spec.SecretsRef = "cd $"+guest.SecretsVariable+"; "+project.Program, &v1alpha1.SecretReference{Name: "shop"}
		})...)
		g.Preparation.State = guest.Prepared
		w.settle()
		w.want(name, restored, v1alpha1.ReasonRestored)
		w.change(name, end)
		return g
	}
	a := w.serve("a", "first")
	first := w.data("a").Backups[0].ID
	a.Files[pins], a.Files[pulls] = "pins", "rejections"
	w.change("a", paths)
	w.wait(time.Hour)
	w.change("a", func(c *v1alpha1.ComputeContract) { c.Spec.Data.Paths = []string{dataPath} }) // The newest backup lacks the project.
	w.wait(time.Hour)
	w.change("a", end)

	require.Nil(t, start("moved").Inherited)
	require.Equal(t, want, start("restored", from(first)).Inherited)
	require.Equal(t, want, start("moved before a backup").Inherited)
	require.Equal(t, want, start("clone", from(repositoryName+"@"+first), func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Repository = "copy/db" }).Inherited)
}
