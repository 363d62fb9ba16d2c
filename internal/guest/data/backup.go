package data

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
	"socialweb.computer/infra-apiserver/internal/guest/freeze"
	"socialweb.computer/infra-apiserver/internal/guest/owners"
)

// maxLiveScans limits the scans that send data while the guest's processes run.
const maxLiveScans = 3

// backup is the state that the scans of one backup share.
type backup struct {
	reader
	request      wire.Request
	selection    wire.Selection
	names        owners.Names
	uploader     uploader
	zerosEmitted map[format.ID]bool
	encoded      map[string]encodedTree // by path
	warnings     warnings
}

func (s *session) backUp(ctx context.Context, request wire.Request) (wire.Result, error) {
	selection, err := s.selectPaths(request.Paths)
	if err != nil {
		return wire.Result{}, err
	}
	// A backup is safe without the lock, and must work on a disk that is full or read-only.
	if lock, err := s.lock(ctx); err == nil {
		defer lock.Close() //nolint:errcheck // the file is empty
	}
	_ = os.RemoveAll(filepath.Join(s.State, treesDir)) // only a restore uses the trees
	fenced := s.System.Fenced()
	if !fenced && !request.Repeat { // a hook would wait forever for a stopped server
		if err := s.runHook(ctx); err != nil {
			return wire.Result{}, err
		}
	}
	b := &backup{
		reader: reader{hasher: newHasher(s), cache: newCache()}, request: request, selection: selection,
		uploader: uploader{session: s, pending: map[wire.Ref]bool{}}, zerosEmitted: map[format.ID]bool{}, encoded: map[string]encodedTree{},
	}
	if !request.Repeat {
		b.cache = loadCache(s.State)
	}
	if b.names, err = s.System.Names(); err != nil {
		return wire.Result{}, err
	}
	if _, err := b.survey(ctx); err != nil {
		return wire.Result{}, err
	}
	var result wire.Result
	if request.Fence {
		result, err = b.final(ctx, fenced)
	} else {
		result, err = b.regular(ctx)
	}
	if err != nil {
		return wire.Result{}, err
	}
	b.cache.save(s.State)
	result.Warning, s.progress.Total = b.warnings.String(), 0
	s.progress.Work++
	return result, s.report()
}

// survey checks the limits and the required paths, and adds the changed files to the total.
func (b *backup) survey(ctx context.Context) (*scan, error) {
	s, err := b.scan(ctx, nil)
	if err != nil {
		return nil, err
	}
	if b.request.Fence && s.unreachable != "" { // a move would discard that path's data
		return nil, wire.Failf(wire.PathMissing, "%s", s.unreachable)
	}
	for _, p := range b.request.Required {
		if !slices.Contains(s.found, p) {
			problem := p + " was in the last backup, but is missing now; create it, or remove it from data.paths"
			return nil, wire.Failf(wire.PathMissing, "%s", strings.Join(append([]string{problem}, b.warnings...), "; "))
		}
	}
	b.session.progress.Total = b.session.progress.Bytes + s.changed
	return s, nil
}

// stream scans the files and sends the changes.
func (b *backup) stream(ctx context.Context) (*scan, error) {
	b.unwatched = false
	s, err := b.scan(ctx, func(ref wire.Ref, data []byte) error { return b.uploader.add(ctx, ref, data) })
	if err != nil {
		return nil, err
	}
	return s, b.uploader.drain(ctx)
}

// regular pauses the guest only if the files change during the backup.
func (b *backup) regular(ctx context.Context) (wire.Result, error) {
	for scans := 1; ; scans++ {
		before := b.uploader.sent
		last, err := b.stream(ctx)
		if err != nil {
			return wire.Result{}, err
		}
		now, err := b.survey(ctx)
		if err != nil {
			return wire.Result{}, err
		}
		if now.equal(last) && !b.unwatched {
			return wire.Result{Root: last.root}, nil
		}
		// Another live scan helps only if the changes might not fit into memory.
		fits := now.changed <= b.session.PauseMemory/2 || scans > 1 && b.uploader.sent-before <= b.session.PauseMemory/4
		if fits || scans == maxLiveScans || b.uploader.sent > b.request.MaxSize {
			return b.paused(ctx, last)
		}
	}
}

// paused stops the processes, copies the changes to memory, continues the processes and sends the
// copy. If the processes cannot be stopped, the result is the last live scan.
func (b *backup) paused(ctx context.Context, last *scan) (wire.Result, error) {
	result, start := wire.Result{Root: last.root}, time.Now()
	resume, err := func() error { return nil }, freeze.ErrExpired
	if b.request.MaxPause > 0 {
		resume, err = b.session.System.Pause(ctx, b.request.MaxPause)
	}
	if err != nil {
		result.Inconsistent = b.explain(err)
		return result, nil
	}
	var copies []blob
	var copied int64
	var problem error
	b.stopped, b.session.quiet = true, true
	// The function end continues the processes and queues the copies. Only its first call has an effect.
	end := func(cause error) error {
		if !b.stopped {
			return nil
		}
		problem, result.Pause = errors.Join(cause, resume()), time.Since(start)
		b.stopped, b.session.quiet = false, false
		for i, c := range copies {
			if err := b.uploader.add(ctx, c.ref, c.data); err != nil {
				return err
			}
			copies[i].data = nil
		}
		return nil
	}
	s, err := b.scan(ctx, func(ref wire.Ref, data []byte) error {
		if copied += int64(len(data)); b.stopped && copied <= b.session.PauseMemory {
			copies = append(copies, blob{ref, slices.Clone(data)})
			return nil
		}
		if err := end(errTooManyChanges); err != nil {
			return err
		}
		return b.uploader.add(ctx, ref, data)
	})
	var cause error
	if err == nil && b.stopped { // a login or a timer can start a process during the pause
		var now *scan
		if now, err = b.scan(ctx, nil); err == nil && !now.equal(s) {
			cause = errNewProcess
		}
	}
	if err != nil {
		copies = nil
	}
	if err := errors.Join(err, end(cause)); err != nil {
		return wire.Result{}, err
	}
	if result.Root = s.root; problem != nil {
		result.Inconsistent = b.explain(problem)
	}
	return result, b.uploader.drain(ctx)
}

var (
	errTooManyChanges = errors.New("too many changes")
	errNewProcess     = errors.New("a process that started during the pause changed files; the next backup tries again")
)

// explain describes why a pause did not give a consistent backup.
func (b *backup) explain(err error) string {
	switch {
	case errors.Is(err, freeze.ErrExpired):
		return fmt.Sprintf("files changed for longer than the %g s pause; raise data.maxPauseSeconds", b.request.MaxPause.Seconds())
	case errors.Is(err, errTooManyChanges):
		return fmt.Sprintf("more than %d MiB changed during the backup; write a dump in %s, or back up when the guest is less busy", b.session.PauseMemory>>20, Hook)
	case errors.Is(err, errNewProcess):
		return errNewProcess.Error()
	}
	return fmt.Sprintf("files changed, and the pause failed: %v", err)
}

// final sends most changes while the guest still serves, and the rest behind a fence.
func (b *backup) final(ctx context.Context, fenced bool) (wire.Result, error) {
	if !fenced {
		if _, err := b.stream(ctx); err != nil {
			return wire.Result{}, err
		}
	}
	id, err := b.session.System.Fence(ctx, b.request.Paths)
	if err != nil {
		return wire.Result{}, err
	}
	b.stopped = true
	s, err := b.stream(ctx)
	if err != nil {
		return wire.Result{}, err
	}
	result := wire.Result{Root: s.root, FenceID: id}
	now, err := b.session.System.FenceID(ctx)
	if now != id {
		result.Inconsistent = "a process ran or files changed during the final backup; log out of the guest, and remove from data.paths what systemd writes, such as its journal"
	}
	return result, err
}
