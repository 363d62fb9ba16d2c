package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
)

// Source provides the blobs of a repository.
type Source interface {
	LoadBlob(ctx context.Context, t format.BlobType, id format.ID) ([]byte, error)
}

// Store is a repository that accepts blobs. A saved blob is visible at once to all three methods.
type Store interface {
	Source
	// BlobSize returns a blob's length in bytes. It returns false if the blob is absent or damaged.
	BlobSize(t format.BlobType, id format.ID) (int, bool)
	// SaveBlob hashes and stores a blob.
	SaveBlob(ctx context.Context, t format.BlobType, data []byte) (format.ID, error)
}

// BackupOptions describes a backup.
type BackupOptions struct {
	// Paths are the declared paths.
	Paths []string
	// Exclude has up to 32 absolute patterns for path.Match. The backup leaves out each matching entry
	// below a declared path, with all that it contains.
	Exclude []string
	// Required lists the paths of the previous backup. If such a path is still declared and the guest
	// lacks it, the backup fails with ErrPathMissing.
	Required []string
	// MaxSize limits the total length of the files in bytes, including holes and every hard link.
	MaxSize int64
	// MaxPause limits how long the guest's processes are stopped. If it is zero, they keep running.
	MaxPause time.Duration
	// MaxSpool limits the bytes that the guest copies to its own disk. It is nil if the host's free space is
	// unknown.
	MaxSpool *int64
	// Fence makes this a final backup. The guest runs its hook, sends most of the changes, ends its programs, fences
	// itself and sends the rest. The guest can remain fenced after an error. A guest that is already
	// fenced skips its hook.
	Fence bool
	// Shutdown makes this the backup of a guest that is about to stop. The guest ends its programs as for Fence, so
	// that they save what they keep in memory, but sets no fence. Even after an error, the programs start again only
	// with Unfence or an ordinary backup. An agent without the capability "restart" ignores this option.
	Shutdown bool
	// Progress is optional. It counts the bytes of the changed files.
	Progress Progress
}

// BackupResult describes a tree that is valid and completely stored.
type BackupResult struct {
	Tree format.ID
	// Paths are the declared paths that the tree contains, and Missing are the others. Paths can be empty.
	Paths, Missing []string
	// Size is the total length of the files in bytes.
	Size int64
	// Inconsistent explains why the tree does not show the files at one instant. It is empty if the
	// backup is consistent.
	Inconsistent string
	// Pause is how long the guest stopped its processes, not counting a fence.
	Pause time.Duration
	// FenceID identifies the fence of a final backup. If that fence was lost, the backup is Inconsistent.
	FenceID string
	// Warning describes what the guest left out, such as a declared path that is a symbolic link.
	Warning string
	// OutsideLinks lists up to four symbolic links to data outside the declared paths, as "LINK -> TARGET".
	OutsideLinks []string
	// HasHook means that the guest has a hook, even if this backup did not run it.
	HasHook bool
}

const (
	// maxVersions limits the new data of one backup to a multiple of MaxSize. The guest sends a
	// chunk again if the chunk changes during the backup.
	maxVersions = 3
	// maxScans is more than the number of scans in a backup and its repetition.
	maxScans = 32
)

// Backup stores the guest's declared paths. It writes no snapshot. After an error, the caller should
// keep the saved blobs, because the next backup then skips them.
func (s *Session) Backup(ctx context.Context, store Store, o BackupOptions) (BackupResult, error) {
	selection, err := wire.Select(o.Paths)
	if err != nil {
		return BackupResult{}, err
	}
	if err := wire.CheckExclude(o.Exclude); err != nil {
		return BackupResult{}, err
	}
	limits := limitsFor(o.MaxSize)
	blobs := limits.entries + limits.size/format.ChunkSize
	r := &receiver{session: s, store: store, bytes: maxVersions * (limits.size + limits.metadata), blobs: maxVersions * blobs, offers: maxScans * blobs}
	request := wire.Request{
		Operation: wire.Backup, Paths: o.Paths, Exclude: o.Exclude, MaxSize: limits.size, MaxPause: o.MaxPause, Fence: o.Fence,
		Shutdown: o.Fence || o.Shutdown, MaxSpool: o.MaxSpool,
		Required: slices.DeleteFunc(slices.Clone(o.Required), func(p string) bool { return !slices.Contains(o.Paths, p) }),
	}
	var pause time.Duration
	for {
		result, err := s.run(ctx, request, handler{frame: r.handle, progress: o.Progress, size: limits.size})
		if err != nil {
			return BackupResult{}, err
		}
		pause += result.Pause
		v := &validator{source: store, blobSize: store.BlobSize, limits: limits}
		err = v.tree(ctx, result.Root, selection, "", 1)
		if errors.Is(err, ErrIncomplete) && !request.Repeat {
			// The guest's cache describes another repository, or blobs that were pruned or damaged.
			request.Repeat = true
			continue
		}
		missing := slices.DeleteFunc(slices.Clone(o.Paths), func(p string) bool { return slices.Contains(v.paths, p) })
		if err == nil {
			err = checkResult(request, result, missing)
		}
		if err != nil {
			_ = s.Close() // the first error is the cause
			return BackupResult{}, err
		}
		return BackupResult{
			Tree: result.Root, Paths: v.paths, Missing: missing, Size: v.size,
			Inconsistent: result.Inconsistent, Pause: pause, FenceID: result.FenceID, Warning: result.Warning,
			OutsideLinks: result.OutsideLinks, HasHook: result.HasHook,
		}, nil
	}
}

func checkResult(request wire.Request, result wire.Result, missing []string) error {
	for _, p := range missing {
		if slices.Contains(request.Required, p) {
			return fmt.Errorf("%w: %s", ErrPathMissing, p)
		}
	}
	if request.Fence && result.FenceID == "" {
		return fmt.Errorf("%w: the final backup has no fence", ErrProtocol)
	}
	return nil
}

// receiver answers offers and stores blobs. It keeps nothing in memory for each blob.
type receiver struct {
	session *Session
	store   Store
	// These fields count down what the guest can still send.
	bytes, blobs, offers int64
}

func (r *receiver) handle(ctx context.Context, f wire.Frame) error {
	switch f.Kind {
	case wire.KindOffer:
		r.session.credit(int64(len(f.Payload)))
		return r.answer(f)
	case wire.KindChunk:
		return r.save(ctx, format.DataBlob, f.Payload)
	case wire.KindTree:
		return r.save(ctx, format.TreeBlob, f.Payload)
	default:
		return unexpected(f)
	}
}

func (r *receiver) answer(f wire.Frame) error {
	refs, err := f.Refs()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if r.offers -= int64(len(refs)); r.offers < 0 {
		return fmt.Errorf("%w: it offered more blobs than a backup can contain", ErrProtocol)
	}
	lacking := make([]byte, len(refs))
	for i, ref := range refs {
		if _, stored := r.store.BlobSize(ref.Type, ref.ID); !stored {
			lacking[i] = 1
		}
	}
	return r.session.wait(func() error {
		if err := r.session.out.Write(wire.KindLacking, lacking); err != nil {
			return err
		}
		return r.session.out.Flush()
	})
}

func (r *receiver) save(ctx context.Context, t format.BlobType, data []byte) error {
	if len(data) == 0 {
		return fmt.Errorf("%w: a blob is empty", ErrProtocol)
	}
	r.bytes, r.blobs = r.bytes-int64(len(data)), r.blobs-1
	if r.bytes < 0 || r.blobs < 0 {
		return fmt.Errorf("%w: the guest sent several times as much as data.maxSize allows; raise data.maxSize", ErrTooLarge)
	}
	if _, err := r.store.SaveBlob(ctx, t, data); err != nil {
		return fmt.Errorf("failed to store a blob: %w", err)
	}
	r.session.creditBlob(len(data))
	return nil
}
