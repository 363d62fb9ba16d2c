package recoveryapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/storage/etcdstore"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// tombstoneGrace extends the life of a tombstone, because a disk's period begins only after the final backup.
	tombstoneGrace = 24 * time.Hour
	// maxTombstoneBytes limits the tombstones of a tenant's workspace, which no quota covers.
	maxTombstoneBytes = 4 << 20
)

// A tombstone remembers an Infra while hosts keep the disks of the guests that one write has ended.
type tombstone struct {
	Manifest *v1alpha1.Infra `json:"manifest"`
	// Awards maps each of those guests' contracts to its award.
	Awards map[string]string `json:"awards"`
	// Deleted is true if the whole Infra was deleted.
	Deleted   bool      `json:"deleted,omitempty"`
	CreatedAt time.Time `json:"createdAt"`
	ExpiresAt time.Time `json:"expiresAt"`
}

func (s *Server) tombstones() etcdstore.Documents[tombstone] {
	return documents[tombstone](s, "endedguests") // The directory "tombstones" belongs to the repository storage.
}

// KeepTombstone implements registry.Kind.BeforeUpdate for Infras. However an Infra was deleted, only an
// update removes its guests from the status, or its finalizer. The tombstone is therefore stored first, as is the loss of
// a deleted guest.
func (s *Server) KeepTombstone(ctx context.Context, obj, old runtime.Object) error {
	is, was := obj.(*v1alpha1.Infra), old.(*v1alpha1.Infra)
	s.keepLosses(ctx, is, was)
	if err := s.storeTombstone(ctx, is, was); err != nil || was.Spec.Record == nil || is.Spec.Record != nil {
		return err
	}
	return s.makeTombstonesPrivate(ctx, was)
}

// makeTombstonesPrivate keeps an undelete from publishing an Infra that has become private since its guests ended.
func (s *Server) makeTombstonesPrivate(ctx context.Context, infra *v1alpha1.Infra) error {
	all, err := s.listTombstones(ctx, workspaceOf(ctx)+"/"+infra.Name+"/")
	for _, d := range all {
		compute.MakePrivate(&d.Value.Manifest.Spec)
		if err := s.tombstones().Replace(ctx, d.Name, d.Value); err != nil {
			return apierrors.NewServiceUnavailable("failed to update the Infra's tombstone: " + err.Error())
		}
	}
	return err
}

// storeTombstone stores a tombstone if an update ends guests whose disks are kept.
func (s *Server) storeTombstone(ctx context.Context, is, was *v1alpha1.Infra) error {
	t := tombstone{Awards: map[string]string{}, Deleted: was.DeletionTimestamp != nil, CreatedAt: s.Clock.Now()}
	var longest int32
	for _, g := range was.Status.Guests {
		ends := requests(was, g.Contract) && (t.Deleted || !requests(is, g.Contract))
		if keep := ptr.Deref(g.KeepSeconds, 0); ends && keep > 0 {
			t.Awards[g.Contract], longest = g.Award, max(longest, keep)
		}
	}
	if len(t.Awards) == 0 {
		return nil
	}
	t.Manifest, t.ExpiresAt = compute.Manifest(was), t.CreatedAt.Add(time.Duration(longest)*time.Second+tombstoneGrace)
	name := workspaceOf(ctx) + "/" + was.Name + "/" + string(was.UID)
	if !t.Deleted { // A deletion has several updates, of which the first knows all guests.
		name += "-" + was.ResourceVersion
	}
	err := s.tombstones().Create(ctx, name, t)
	if err == nil && workspaceOf(ctx) != workspaces.Default {
		size := 0
		err = s.dropTombstones(ctx, workspaceOf(ctx)+"/", func(d etcdstore.Document[tombstone]) bool {
			size += d.Size
			return size > maxTombstoneBytes
		})
	}
	if err != nil {
		return apierrors.NewServiceUnavailable("failed to store the Infra's tombstone: " + err.Error())
	}
	return nil
}

func requests(infra *v1alpha1.Infra, contract string) bool {
	return slices.ContainsFunc(infra.Spec.Contracts, func(c v1alpha1.Contract) bool {
		return c.Name == contract && c.State == v1alpha1.ContractRequested
	})
}

// listTombstones returns the tombstones below a prefix, oldest first. It omits those whose encryption key
// was removed, because their disks can still be undeleted by award.
func (s *Server) listTombstones(ctx context.Context, prefix string) ([]etcdstore.Document[tombstone], error) {
	all, _, err := s.tombstones().List(ctx, prefix)
	if err != nil {
		return nil, apierrors.NewServiceUnavailable("failed to read the tombstones: " + err.Error())
	}
	all = slices.DeleteFunc(all, func(d etcdstore.Document[tombstone]) bool { return d.Err != nil })
	slices.SortFunc(all, func(a, b etcdstore.Document[tombstone]) int { return a.Value.CreatedAt.Compare(b.Value.CreatedAt) })
	return all, nil
}

// dropTombstones deletes the selected tombstones below a prefix. It offers the newest one first.
func (s *Server) dropTombstones(ctx context.Context, prefix string, selected func(etcdstore.Document[tombstone]) bool) error {
	all, err := s.listTombstones(ctx, prefix)
	for _, d := range slices.Backward(all) {
		if err == nil && selected(d) {
			_, err = s.tombstones().Delete(ctx, d.Name)
		}
	}
	return err
}

// ExpireTombstones deletes the expired tombstones of all workspaces until ctx is canceled.
func (s *Server) ExpireTombstones(ctx context.Context) {
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		err := s.dropTombstones(ctx, "", func(d etcdstore.Document[tombstone]) bool { return d.Value.ExpiresAt.Before(s.Clock.Now()) })
		if err != nil && ctx.Err() == nil {
			klog.FromContext(ctx).Info("Failed to delete expired tombstones", "err", err)
		}
	}, time.Hour)
}

// nameDisks fills in the tombstone of each disk.
func (s *Server) nameDisks(ctx context.Context, disks []recovery.KeptDisk) error {
	all, err := s.listTombstones(ctx, workspaceOf(ctx)+"/")
	byAward := map[string]recovery.Tombstone{}
	for _, d := range all {
		for contract, award := range d.Value.Awards {
			t := recovery.Tombstone{Name: d.Value.Manifest.Name, Contract: contract}
			if d.Value.Deleted {
				t.DeletedAt = d.Value.CreatedAt
			}
			byAward[award] = t
		}
	}
	for i := range disks {
		disks[i].Tombstone = byAward[disks[i].Key]
	}
	return err
}

// undelete returns a kept disk to the contract that had it, for a user who could create its Infra.
func (s *Server) undelete(ctx context.Context, repo string, request recovery.AdoptRequest) (any, error) {
	t, err := s.findTombstone(ctx, request)
	if err != nil {
		return nil, err
	}
	var secrets []v1alpha1.SecretReference
	for _, entry := range t.Manifest.Spec.Secrets {
		secrets = append(secrets, entry.SecretRef)
	}
	for _, entry := range t.Manifest.Spec.Backups {
		secrets = append(secrets, ptr.Deref(entry.SecretRef, v1alpha1.SecretReference{}))
	}
	if err := s.mayRestore(ctx, secrets...); err != nil {
		return nil, err
	}
	request.Undelete = true
	out, err := s.adopt(ctx, repo, request)
	response, _ := out.(recovery.AdoptResponse)
	if t.Awards[request.Contract] == request.Award {
		response.Manifest = t.Manifest
	}
	return response, err
}

// findTombstone returns the newest tombstone in which the request's contract has the request's disk. The
// award can differ, because a failed undelete gives the disk another one.
func (s *Server) findTombstone(ctx context.Context, request recovery.AdoptRequest) (*tombstone, error) {
	all, err := s.listTombstones(ctx, workspaceOf(ctx)+"/"+request.Name+"/")
	if err != nil {
		return nil, err
	}
	wanted, _ := recovery.ParseKey(request.Award)
	for _, d := range slices.Backward(all) {
		if disk, _ := recovery.ParseKey(d.Value.Awards[request.Contract]); disk != "" && disk == wanted && request.Kind == lifecycle.KindInfra {
			return &d.Value, nil
		}
	}
	return nil, apierrors.NewForbidden(v1alpha1.Resource("infras"), request.Name, fmt.Errorf(
		"no tombstone shows that contract %.100q had the disk of award %.100q, so you need the verb create on atprotorepos/adopt", request.Contract, request.Award))
}
