package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/controller/backup"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file connects the backup controller to the simulation. The repository is real, and its storage
// is in memory. A guest's data is one file with numbered rows.

var (
	backupPasswords = []string{"password"}
	errFence        = errors.New("a process did not stop")
)

// reconciledKey is the context key for the name of the ComputeContract that is being reconciled.
type reconciledKey struct{}

func (s *site) launchBackups() {
	reconciler := backup.NewReconciler(&backup.Environment{
		API: backupAPI{s}, Guests: backupAPI{s}, Storage: backupAPI{s}, Clock: s.clock, KeyCost: repository.CheapKeyCost,
		Enqueue: func(k backup.Key) { s.backups.enqueue(k) }, Infra: s.infraOf, Orphan: s.orphanOf,
	})
	reconcile := inWorldTime(s.clock, reconciler.Reconcile)
	launch(s.backups, func(ctx context.Context, k backup.Key) (time.Time, error) {
		return reconcile(context.WithValue(ctx, reconciledKey{}, k.Name), k)
	})
}

// dataChanged is the backup controller's event handler. It does not cancel running tasks, so each
// task runs as if its event were late.
func (s *site) dataChanged(c *contract) {
	s.noteUndeclared(c)
	if c.Spec.Data == nil && c.Status.Data == nil {
		return
	}
	s.checkOneActive()
	s.noteFailover(c)
	s.noteAbort(c)
	for _, other := range append(backupAPI{s}.Sharing(workspace, dataRepository), c) {
		s.backups.enqueue(backup.Key{Workspace: workspace, Name: other.Name})
	}
}

// reachable is the requester's probe. A guest without data is probed only after it has ended.
func (s *site) reachable(_ requester.Key, cc *contract) *bool {
	g := s.guestOf(cc)
	if g == nil || g.stopped || cc.Status.Attempt.ClosedAt != nil {
		return nil
	}
	if owner := lifecycle.OwnerOf(cc); g.runs() && (owner == nil || owner.Name != dataInfra) {
		return nil
	}
	_, err := s.login(cc)
	g.unreachable = g.unreachable || err != nil
	return new(err == nil)
}

func (s *site) failure(k requester.Key, cc *contract) *requester.Failure {
	if ok := s.reachable(k, cc); ok == nil || *ok {
		return nil
	}
	return &requester.Failure{Last: s.clock.Now()}
}

// guestOf returns the guest that a ComputeContract has accepted, or nil.
func (c *chain) guestOf(cc *contract) *disk {
	for _, g := range c.disks {
		if cc != nil && cc.Status.Attempt != nil && cc.Status.Endpoint == g.address+":22" {
			return g
		}
	}
	return nil
}

// backupAPI implements backup.API, backup.Guests and backup.Storage.
type backupAPI struct{ *site }

func (a backupAPI) Contract(ctx context.Context, k backup.Key) (*contract, error) {
	if a.readFails("a ComputeContract") {
		return nil, errReadFailed
	}
	return a.contracts.get(ctx, k.Name)
}

func (a backupAPI) Sharing(_, name string) []*contract {
	return slices.DeleteFunc(sortedValues(a.contracts.items), func(cc *contract) bool { return cc.Spec.Backup == nil || cc.Spec.Backup.Repository != name })
}

func (a backupAPI) UpdateStatus(ctx context.Context, c *contract) (*contract, error) {
	return callWithResult(ctx, "update", func() (*contract, error) {
		was := a.contracts.items[c.Name]
		written, err := a.contracts.updateStatus(direct, c)
		if err == nil {
			a.noteDataStatus(was, written)
		}
		return written, err
	})
}

func (a backupAPI) Holder(context.Context, string, string) (string, error) {
	return string(a.repo.UID), nil
}

func (a backupAPI) Locate(context.Context, string, *v1alpha1.SecretReference) (storage.Backend, []string, error) {
	if a.readFails("the storage") {
		return nil, nil, fmt.Errorf("%w: outage", storage.ErrUnavailable)
	}
	if a.data.wrongStorage {
		return &backupStorage{teststorage.NewMemory(), a.site}, backupPasswords, nil
	}
	return &backupStorage{a.data.storage, a.site}, backupPasswords, nil
}

func (a backupAPI) Open(ctx context.Context, cc *contract) (backup.Guest, error) {
	s := &guestSession{site: a.site, cc: cc}
	if err := s.call(ctx, "log in", func(*disk) error { return nil }); err != nil {
		return nil, err
	}
	return s, nil
}

// backupStorage injects outages and crashes, and shows each snapshot to the oracle. Only the write of
// a snapshot is a point at which the scheduler can switch tasks, because file names are random.
type backupStorage struct {
	*teststorage.Memory
	site *site
}

// fault reads only atomic fields, because the controller preloads a repository while the scheduler runs other tasks.
func (b *backupStorage) fault(ctx context.Context) error {
	if r, _ := ctx.Value(runKey{}).(*run); r != nil && r.dead.Load() || b.site.data.storageDown.Load() {
		return fmt.Errorf("%w: outage", storage.ErrUnavailable)
	}
	return nil
}

// writer returns the ComputeContract for which the storage is used.
func (b *backupStorage) writer(ctx context.Context) *contract {
	return b.site.contracts.items[ctx.Value(reconciledKey{}).(string)]
}

func (b *backupStorage) Load(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	if err := b.fault(ctx); err != nil {
		return nil, err
	}
	return b.Memory.Load(ctx, name, offset, length)
}

func (b *backupStorage) List(ctx context.Context, dir string) ([]storage.File, error) {
	if err := b.fault(ctx); err != nil {
		return nil, err
	}
	return b.Memory.List(ctx, dir)
}

func (b *backupStorage) Children(ctx context.Context, dir string) ([]string, error) {
	if err := b.fault(ctx); err != nil {
		return nil, err
	}
	return b.Memory.Children(ctx, dir)
}

func (b *backupStorage) Create(ctx context.Context, name string, data []byte) error {
	return b.write(ctx, name, func() error { return b.Memory.Create(ctx, name, data) })
}

func (b *backupStorage) Save(ctx context.Context, name string, data []byte) error {
	return b.write(ctx, name, func() error { return b.Memory.Save(ctx, name, data) })
}

func (b *backupStorage) write(ctx context.Context, name string, do func() error) error {
	if err := b.fault(ctx); err != nil {
		return err
	}
	if b.Memory != b.site.data.storage { // The wrong location is read-only, so that the history never forks.
		b.site.checkStartsEmpty(b.writer(ctx))
		return fmt.Errorf("%w: read-only", storage.ErrUnavailable)
	}
	if !strings.Contains(name, "/snapshots/") {
		return do()
	}
	err := call(ctx, "write snapshot", func() error {
		b.site.must(do())
		b.site.snapshotAdded()
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: %w", storage.ErrUnavailable, err)
	}
	return nil
}

func (b *backupStorage) Remove(ctx context.Context, name string) error {
	if err := b.fault(ctx); err != nil {
		return err
	}
	if strings.Contains(name, "/snapshots/") {
		b.site.checkPruning(b.writer(ctx), name)
	}
	return b.Memory.Remove(ctx, name)
}

// guestSession implements backup.Guest.
type guestSession struct {
	*site
	cc *contract
}

// call runs a function in the guest. A serving guest acknowledges a write before and after the call.
func (s *guestSession) call(ctx context.Context, what string, do func(*disk) error) error {
	return call(ctx, what, func() error {
		g, err := s.login(s.cc)
		if err == nil && s.readFails("the guest") {
			err = errReadFailed
		}
		if err != nil {
			if g := s.guestOf(s.cc); g != nil {
				g.missedAt = s.tick()
			}
			return fmt.Errorf("%w: %w", client.ErrUnreachable, err)
		}
		s.writeRow(g)
		defer s.writeRow(g)
		return do(g)
	})
}

func (s *guestSession) Phase(ctx context.Context) (phase guest.Phase, err error) {
	err = s.call(ctx, "read configuration", func(g *disk) error {
		switch {
		case g.userData == "":
			phase, g.restoredAt = guest.Unconfigured, s.tick()
		case g.userDataFails:
			phase = guest.Failed
		default:
			phase = guest.Done
		}
		return nil
	})
	return phase, err
}

func (s *guestSession) Prepare(ctx context.Context, _ string, _ map[string][]byte) (guest.Preparation, error) {
	return guest.Preparation{State: guest.Prepared}, s.call(ctx, "prepare", func(g *disk) error {
		if compute.Adopted(s.cc) {
			s.violate("D8: data.prepare runs in the adopted %s", g)
		}
		g.prepared = true
		return nil
	})
}

func (*guestSession) InheritImages(context.Context, project.ImageRecord) error { return nil }

func (*guestSession) HasSecret(context.Context, map[string][]byte) (bool, error) { return true, nil }

func (*guestSession) Ports(context.Context) (guest.Ports, error) { return guest.Ports{}, nil }

func (*guestSession) UnsavedMounts(context.Context, []string) ([]string, error) { return nil, nil }

func (*guestSession) Architecture(context.Context) (string, error) {
	return v1alpha1.ArchitectureAMD64, nil
}

func (s *guestSession) Backup(ctx context.Context, store transfer.Store, o transfer.BackupOptions) (result transfer.BackupResult, err error) {
	err = s.call(ctx, "back up", func(g *disk) error {
		if !o.Fence && !o.Shutdown && g.programsEnded && g.fenceID == "" {
			return s.restart(g)
		}
		switch {
		case g.hookFails && g.fenceID == "" && !g.programsEnded:
			return transfer.ErrHookFailed
		case o.Fence && g.fenceFails:
			return errFence
		case (o.Fence || o.Shutdown) && g.fenceID == "":
			s.writeRow(g) // The service saves when it ends.
			g.programsEnded = true
		}
		if o.Fence {
			s.fence(g)
		}
		text, err := json.Marshal(g.rows)
		s.must(err)
		content, err := store.SaveBlob(ctx, format.DataBlob, text)
		if err != nil {
			return err
		}
		tree, err := format.Tree{Nodes: []format.Node{{Name: "rows", Type: format.File, Size: uint64(len(text)), Content: []format.ID{content}}}}.Encode()
		s.must(err)
		result = transfer.BackupResult{Paths: o.Paths, Size: int64(len(text)), FenceID: g.fenceID}
		result.Tree, err = store.SaveBlob(ctx, format.TreeBlob, tree)
		return err
	})
	return result, err
}

func (s *guestSession) Restore(ctx context.Context, source transfer.Source, o transfer.RestoreOptions) (transfer.RestoreResult, error) {
	return transfer.RestoreResult{}, s.call(ctx, "restore", func(g *disk) error {
		if g.userData != "" {
			s.checkRestore(g)
			return transfer.ErrConfigured
		}
		if s.cc.Spec.Prepare != "" && !g.prepared {
			s.violate("D8: %s receives data before data.prepare has run", g)
		}
		rows, err := readRows(ctx, source, o.Tree)
		if err == nil {
			g.rows, g.restoredAt = rows, s.tick()
		}
		return err
	})
}

func readRows(ctx context.Context, source transfer.Source, root format.ID) (rows []int, err error) {
	text, err := source.LoadBlob(ctx, format.TreeBlob, root)
	if err != nil {
		return nil, err
	}
	tree, err := format.DecodeTree(text)
	if err != nil || len(tree.Nodes) == 0 {
		return nil, err
	}
	if text, err = source.LoadBlob(ctx, format.DataBlob, tree.Nodes[0].Content[0]); err != nil {
		return nil, err
	}
	err = json.Unmarshal(text, &rows)
	return rows, err
}

func (s *guestSession) fence(g *disk) {
	if g.fenceID == "" {
		s.note("  %s is fenced", g)
		g.fenceID = fmt.Sprint("fence", s.tick())
	}
}

func (s *guestSession) Fence(ctx context.Context, _ []string) (id string, err error) {
	err = s.call(ctx, "fence", func(g *disk) error {
		if g.fenceFails {
			return errFence
		}
		s.fence(g)
		id = g.fenceID
		return nil
	})
	return id, err
}

func (s *guestSession) FenceState(ctx context.Context) (id string, err error) {
	err = s.call(ctx, "read fence", func(g *disk) error {
		id = g.fenceID
		return nil
	})
	return id, err
}

func (s *guestSession) Unfence(ctx context.Context) error {
	return s.call(ctx, "unfence", func(g *disk) error {
		if g.fenceID != "" {
			s.note("  %s continues", g)
		}
		g.fenceID, g.escaped = "", false
		s.checkExclusive(g)
		if g.programsEnded {
			return s.restart(g)
		}
		return nil
	})
}

func (s *guestSession) restart(g *disk) error {
	s.note("  %s restarts", g)
	g.programsEnded = false
	return transfer.ErrRestarting
}

func (s *guestSession) Kill(ctx context.Context) error {
	return s.call(ctx, "kill", func(g *disk) error {
		g.killed = g.fenceID != ""
		return nil
	})
}

func (*guestSession) Close() error { return nil }
