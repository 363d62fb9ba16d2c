package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/controller/backup/backuptest"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// pinnedProject is a project whose first backup has no pins, whose second has them, and whose newest lacks the project.
type pinnedProject struct {
	*world
	record      *project.ImageRecord
	paths       []string
	firstBackup string
	// firstFiles has the files of the storage after the first backup.
	firstFiles map[string][]byte
}

func newPinnedProject(t *testing.T) *pinnedProject {
	archive := []byte("the deployed project")
	p := &pinnedProject{world: newWorld(t)}
	p.r.Secrets = fixedSecret{project.KeyArchive: archive}
	p.record = &project.ImageRecord{Revision: project.Digest(archive), Pins: []byte("pins"), Pulls: []byte("rejections")}
	pins, pulls := project.State+"/"+p.record.Revision+"/"+project.PinsFile, project.State+"/"+project.PullsFile
	p.paths = []string{dataPath, pins, pulls}

	a := p.serve("a", "first")
	p.firstBackup, p.firstFiles = p.data("a").Backups[0].ID, p.files.Files()
	a.Files[pins], a.Files[pulls] = "pins", "rejections"
	p.change("a", func(c *v1alpha1.ComputeContract) { c.Spec.Data.Paths = p.paths })
	p.wait(time.Hour)
	p.change("a", func(c *v1alpha1.ComputeContract) { c.Spec.Data.Paths = []string{dataPath} })
	p.wait(time.Hour)
	p.change("a", end)
	return p
}

func (p *pinnedProject) start(name string, changes ...func(*v1alpha1.ComputeContract)) *backuptest.Guest {
	g := p.rent(name, append(changes, func(c *v1alpha1.ComputeContract) {
		c.Spec.Data.Paths = p.paths
		c.Spec.Prepare, c.Spec.SecretsRef = "cd $"+guest.SecretsVariable+"; "+project.Program, &v1alpha1.SecretReference{Name: "shop"}
	})...)
	g.Preparation.State = guest.Prepared
	p.settle()
	return g
}

// failNewerPacks makes the storage fail to return the data of all backups but the first.
func (p *pinnedProject) failNewerPacks() {
	p.files.SetFault(func(op teststorage.Op, name string) error {
		if op == teststorage.OpLoad && strings.Contains(name, "/data/") && p.firstFiles[name] == nil {
			return storage.ErrUnavailable
		}
		return nil
	})
}

func TestGuestWithAnOlderBackupGetsTheNewestPins(t *testing.T) {
	p := newPinnedProject(t)
	inherited := func(name string, changes ...func(*v1alpha1.ComputeContract)) *project.ImageRecord {
		g := p.start(name, changes...)
		p.want(name, restored, v1alpha1.ReasonRestored)
		p.change(name, end)
		return g.Inherited
	}
	require.Nil(t, inherited("moved"))
	require.Equal(t, p.record, inherited("restored", from(p.firstBackup)))
	require.Equal(t, p.record, inherited("moved before a backup"))
	require.Equal(t, p.record, inherited("clone", from(repositoryName+"@"+p.firstBackup), func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Repository = "copy/db" }))
}

func TestBriefOutageLosesNoPins(t *testing.T) {
	p := newPinnedProject(t)
	p.failNewerPacks()
	g := p.start("b", from(p.firstBackup))
	p.wait(10 * time.Second)
	p.files.SetFault(nil)
	p.wait(time.Minute)
	p.want("b", restored, v1alpha1.ReasonRestored)
	require.Equal(t, p.record, g.Inherited)
}

func TestUnreadableNewerBackupDoesNotPreventARestore(t *testing.T) {
	p := newPinnedProject(t)
	p.failNewerPacks()
	g := p.start("b", from(p.firstBackup))
	for range 10 {
		p.wait(10 * time.Second)
	}
	p.want("b", restored, fault.ReasonBackupUnreadable, "the project may run earlier images")
	require.True(t, meta.IsStatusConditionTrue(p.get("b").Status.Conditions, restored))
	require.Nil(t, g.Inherited)
}
