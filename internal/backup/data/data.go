//go:build linux

// Package data implements the command infra-guest data, which backs up and restores a guest's
// declared paths for the requester. Package wire describes the protocol.
//
// The package never follows a symbolic link. It opens each directory relative to its parent, so a
// path can be longer than PATH_MAX.
//
// # Pauses
//
// If files change during a backup, the backup stops the guest's processes to get a consistent copy. Before that
// pause, it copies the busy files of more than 256 KiB to a spool on the guest's disk, so the pause only has to update
// the copies. A file that does not fit into the spool is hashed during the pause, and its changes must fit into
// [PauseMemory]. If the installation also hosts the guest, the spool takes at most half of the host's free space that
// other backups have not reserved.
//
// A pause scans only the entries that have changed during the backup, and the [RecentEntries] that had changed last
// before it. All other entries are compared before and after the pause, while the processes run. An entry that is the same
// both times was also the same during the pause. If one differs, a second pause scans every entry.
package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
	"socialweb.computer/infra-apiserver/internal/guest/mounts"
)

// These are the limits of a real guest.
const (
	// HookTimeout limits the run time of the hook.
	HookTimeout = 5 * time.Minute
	// PauseMemory limits the bytes that a backup copies to memory during a pause.
	PauseMemory = 128 << 20
	// RecentEntries is how many of the most recently changed entries a pause scans, in addition to those
	// that have changed during the backup.
	// It is a count, because a fixed age would include every file after a restore.
	RecentEntries = 4096
)

// Config describes a guest.
type Config struct {
	// Root is the directory to which the declared paths and the hook are relative.
	Root string
	// State is the directory for the cache, the spool and the record that ResumeHook must run.
	State         string
	HookTimeout   time.Duration
	PauseMemory   int64
	RecentEntries int
	MaxEntries    int64
	System        System
}

// session serves one stream.
type session struct {
	Config
	out *wire.Writer
	// frames has room for the answers to all open questions, so the requester can always write.
	frames chan wire.Frame

	excluded mounts.Excluded
	// resumeOwed stands in for resumeFile on a disk that cannot be written.
	resumeOwed bool

	progress wire.Progress
	reported time.Time
	// quiet suppresses progress reports, because a write to the stream can block.
	quiet bool
}

// Serve runs the requester's operations until the input ends or an operation fails. It reports such
// a failure to the requester, and returns an error only if the stream is broken. The caller must
// close the input afterwards, or exit.
func Serve(ctx context.Context, c Config, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s := &session{Config: c, out: wire.NewWriter(out), frames: make(chan wire.Frame, maxPending+1)}
	go func() { cancel(s.readFrames(ctx, wire.NewReader(in))) }()
	for {
		var request wire.Request
		f, err := s.receive(ctx, wire.KindRequest)
		if err == nil {
			err = f.Decode(&request)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return errors.Join(err, s.out.Flush()) // the greeting tells the requester this agent's version
		}
		result, err := s.run(ctx, request)
		if err != nil {
			return s.out.Send(wire.KindFailure, failureOf(err))
		}
		if err := s.out.Send(wire.KindResult, result); err != nil {
			return err
		}
	}
}

func (s *session) readFrames(ctx context.Context, r *wire.Reader) error {
	for {
		f, err := r.Read()
		if err != nil {
			return err
		}
		select {
		case s.frames <- f:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *session) receive(ctx context.Context, kind wire.Kind) (wire.Frame, error) {
	select {
	case f := <-s.frames:
		if f.Kind != kind {
			return f, fmt.Errorf("%w: got a frame of kind %d, want %d", wire.ErrMalformed, f.Kind, kind)
		}
		return f, nil
	case <-ctx.Done():
		return wire.Frame{}, context.Cause(ctx)
	}
}

func (s *session) run(ctx context.Context, request wire.Request) (result wire.Result, err error) {
	s.progress, s.reported = wire.Progress{}, time.Now()
	switch request.Operation {
	case wire.Backup:
		result, err = s.backUp(ctx, request)
	case wire.Restore:
		result, err = s.restore(ctx, request)
	case wire.Fence:
		result.FenceID, err = s.System.Fence(ctx, request.Paths, s.visitor(ctx))
	case wire.FenceState:
		result.FenceID, err = s.System.FenceID(ctx, s.visitor(ctx))
	case wire.Unfence:
		err = s.unfence(ctx)
	case wire.Kill:
		err = s.System.Kill(ctx)
	default:
		err = fmt.Errorf("this agent does not support the operation %q", request.Operation)
	}
	return result, err
}

func failureOf(err error) *wire.Error {
	failure := &wire.Error{Message: err.Error()}
	if !errors.As(err, &failure) && (errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)) {
		failure.Reason = wire.NoSpace
	}
	return failure
}

// selectPaths parses the declared paths, and refuses a path that overlaps the session's own files.
func (s *session) selectPaths(paths []string) (wire.Selection, error) {
	for _, p := range paths {
		if full, state := filepath.Join(s.Root, p)+"/", s.State+"/"; strings.HasPrefix(full, state) || strings.HasPrefix(state, full) {
			return nil, fmt.Errorf("the path %s overlaps the agent's state; declare another path", p)
		}
	}
	return wire.Select(paths)
}

// readMounts finds the mounts that the operation must not enter.
func (s *session) readMounts(paths []string) (err error) {
	full := make([]string, len(paths))
	for i, p := range paths {
		full[i] = filepath.Join(s.Root, p)
	}
	s.excluded, err = mounts.Read(full)
	return err
}

// excludedMount returns the kind of the excluded mount at an entry, or "". Call it before any access to the entry.
func (s *session) excludedMount(d dir, name string) mounts.Kind {
	return s.excluded[strings.TrimSuffix(s.Root, "/")+d.join(name)]
}

const (
	reportInterval = 500 * time.Millisecond
	// entryWork is the work that one visit of a directory entry counts as.
	entryWork = 256
)

// advance records work, and reports the progress at intervals. It fails if the session has ended.
func (s *session) advance(ctx context.Context, work int64) error {
	s.progress.Work += work
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if s.quiet || time.Since(s.reported) < reportInterval {
		return nil
	}
	return s.report()
}

// visitor returns a function that records the visit of one entry by a fence. A failed report does not
// interrupt the fence.
func (s *session) visitor(ctx context.Context) func() {
	return func() { _ = s.advance(ctx, entryWork) }
}

func (s *session) report() error {
	s.reported, s.progress.Total = time.Now(), max(s.progress.Total, s.progress.Bytes)
	return s.out.Send(wire.KindProgress, s.progress)
}

// warnings collects the first few distinct warnings of an operation.
type warnings []string

func (w *warnings) addf(message string, args ...any) {
	if text := fmt.Sprintf(message, args...); len(*w) < 4 && !slices.Contains(*w, text) {
		*w = append(*w, text)
	}
}

func (w *warnings) String() string { return strings.Join(*w, "; ") }
