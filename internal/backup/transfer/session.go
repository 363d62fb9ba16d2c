// Package transfer is the requester's side of the data protocol. It backs up a guest's declared paths
// into a repository, restores them, and fences the guest. Package wire describes the protocol.
//
// The guest is not trusted. The requester hashes every blob itself, validates the complete tree, and
// bounds everything that the guest can make it read, store or wait for. Blobs are addressed by
// their hashes and are only added, so a guest cannot change an earlier backup.
package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
	"unicode"

	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
)

const (
	// stallTimeout is how long an operation waits for a guest that makes no progress. It is longer than
	// the guest's timeout for its hook.
	stallTimeout = 10 * time.Minute
	// timePerByte is the waiting time that each byte of progress earns. A guest that is slower than
	// this rate eventually stalls.
	timePerByte = time.Millisecond
	// A guest can work without sending blobs for scanTime, plus the time that its data takes at
	// slowestDisk bytes per second.
	scanTime    = time.Hour
	slowestDisk = 10 << 20
	maxMessage  = 1 << 10
	maxFenceID  = 128
	maxLink     = 256
)

// Session runs operations in one guest, one at a time. A failed operation closes the Session.
type Session struct {
	closeStream func() error
	in          *wire.Reader
	out         *wire.Writer

	// These fields describe the current operation.
	abort     context.CancelCauseFunc
	remaining time.Duration // the time that the operation can still wait
	// reserve is like remaining, but only blobs extend it, up to maxReserve. The guest's own reports
	// of progress therefore cannot keep an operation open for longer than maxReserve.
	reserve, maxReserve time.Duration
	work                int64 // the guest's last Progress.Work
}

// New returns a Session on the standard input and output of infra-guest data. Closing the stream
// must interrupt its Read and Write.
func New(stream io.ReadWriteCloser) *Session {
	return &Session{closeStream: sync.OnceValue(stream.Close), in: wire.NewReader(stream), out: wire.NewWriter(stream)}
}

// Close closes the stream. A fence remains in place.
func (s *Session) Close() error { return s.closeStream() }

// Fence stops the guest's processes until Unfence, Kill or a reboot, and returns the fence's ID. If
// the guest is already fenced, the ID stays the same. A change below the paths ends the fence. For a
// final backup, use BackupOptions.Fence instead, because a fenced guest cannot run its hook.
func (s *Session) Fence(ctx context.Context, paths []string) (string, error) {
	result, err := s.run(ctx, wire.Request{Operation: wire.Fence, Paths: paths}, handler{})
	if err == nil && result.FenceID == "" {
		return "", fmt.Errorf("%w: the fence has no ID", ErrProtocol)
	}
	return result.FenceID, err
}

// FenceState returns the ID of the guest's fence, or "" if the guest is not fenced. The result is also
// "" if the fence is lost, although some processes can then still be stopped.
func (s *Session) FenceState(ctx context.Context) (string, error) {
	return s.call(ctx, wire.FenceState)
}

// Unfence continues the guest's processes, and waits for its resume hook. It does nothing unless the
// guest is fenced or a last backup has begun. If the resume hook fails, Unfence succeeds, and
// each later backup tries the hook again and reports a failure in its Warning. If a backup has ended
// programs that systemd cannot start again, Unfence returns ErrRestarting until the guest has restarted.
func (s *Session) Unfence(ctx context.Context) error {
	_, err := s.call(ctx, wire.Unfence)
	return err
}

// Kill kills the processes of a fenced guest.
func (s *Session) Kill(ctx context.Context) error {
	_, err := s.call(ctx, wire.Kill)
	return err
}

func (s *Session) call(ctx context.Context, operation wire.Operation) (fenceID string, err error) {
	result, err := s.run(ctx, wire.Request{Operation: operation}, handler{})
	return result.FenceID, err
}

// Progress receives the bytes that are done and the total, as the guest reports them. The total can
// grow. A Progress function must return quickly.
type Progress func(bytes, total int64)

// handler contains the parts of an exchange that depend on the operation.
type handler struct {
	frame func(context.Context, wire.Frame) error
	// preview is optional. It receives each frame in another goroutine, before the function frame does.
	preview  func(wire.Frame)
	progress Progress
	// size is the most data that the guest may have to read, in bytes.
	size int64
}

// run sends a request, and handles the guest's frames until the operation ends.
func (s *Session) run(ctx context.Context, request wire.Request, h handler) (wire.Result, error) {
	ctx, s.abort = context.WithCancelCause(ctx)
	defer s.abort(nil)
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	s.maxReserve = scanTime + time.Duration(h.size/slowestDisk)*time.Second
	s.remaining, s.reserve, s.work = stallTimeout, s.maxReserve, 0
	read := s.in.Read
	if h.preview != nil {
		var stop func()
		read, stop = s.readAhead(h.preview)
		defer stop()
	}
	result, err := s.exchange(ctx, request, read, h)
	if err != nil {
		_ = s.Close() // the first error is the cause
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return wire.Result{}, err
	}
	return result, nil
}

func (s *Session) exchange(ctx context.Context, request wire.Request, read func() (wire.Frame, error), h handler) (wire.Result, error) {
	if err := s.wait(func() error { return s.out.Send(wire.KindRequest, request) }); err != nil {
		return wire.Result{}, err
	}
	for ctx.Err() == nil {
		var f wire.Frame
		err := s.wait(func() (err error) {
			f, err = read()
			return err
		})
		switch {
		case err != nil:
		case f.Kind == wire.KindResult:
			return parseResult(f)
		case f.Kind == wire.KindFailure:
			err = parseFailure(f)
		case f.Kind == wire.KindProgress:
			err = s.progress(f, h)
		case h.frame != nil:
			err = h.frame(ctx, f)
		default:
			err = unexpected(f)
		}
		if err != nil {
			return wire.Result{}, err
		}
	}
	return wire.Result{}, ctx.Err()
}

// wait runs a read or a write of the stream, and deducts its duration from the remaining time. The
// time that the requester spends on its storage therefore never counts against the guest.
func (s *Session) wait(call func() error) error {
	limit := min(s.remaining, s.reserve)
	if limit <= 0 {
		return ErrStalled
	}
	abort, start := s.abort, time.Now()
	timer := time.AfterFunc(limit, func() { abort(ErrStalled) })
	err := call()
	timer.Stop()
	waited := time.Since(start)
	s.remaining, s.reserve = s.remaining-waited, s.reserve-waited
	switch {
	case err == nil:
		return nil
	case errors.Is(err, wire.ErrVersion):
		return fmt.Errorf("%w: %w", ErrVersion, err)
	case errors.Is(err, wire.ErrMalformed):
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	return fmt.Errorf("%w: %w", ErrDisconnected, err)
}

// credit extends the remaining time after the given number of bytes of progress.
func (s *Session) credit(bytes int64) {
	s.remaining = min(stallTimeout, s.remaining+time.Duration(min(bytes, 1<<30))*timePerByte)
}

// creditBlob extends both the remaining time and the reserve after a blob of the given length.
func (s *Session) creditBlob(bytes int) {
	s.credit(int64(bytes))
	s.reserve = min(s.maxReserve, s.reserve+time.Duration(bytes)*timePerByte)
}

func (s *Session) progress(f wire.Frame, h handler) error {
	var p wire.Progress
	if err := f.Decode(&p); err != nil {
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if p.Work <= s.work {
		return nil
	}
	s.credit(p.Work - s.work)
	s.work = p.Work
	if h.progress != nil {
		total := min(max(p.Total, 0), maxScans*h.size)
		h.progress(min(max(p.Bytes, 0), total), total)
	}
	return nil
}

func unexpected(f wire.Frame) error {
	return fmt.Errorf("%w: a frame of kind %d is not allowed here", ErrProtocol, f.Kind)
}

func parseResult(f wire.Frame) (wire.Result, error) {
	var r wire.Result
	if err := f.Decode(&r); err != nil {
		return r, fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if len(r.FenceID) > maxFenceID || strings.ContainsFunc(r.FenceID, func(r rune) bool { return r <= ' ' || r > '~' || r == ',' }) {
		return r, fmt.Errorf("%w: the fence has an invalid ID", ErrProtocol)
	}
	r.Inconsistent, r.Warning, r.Pause = printable(r.Inconsistent), printable(r.Warning), max(r.Pause, 0)
	r.OutsideLinks = r.OutsideLinks[:min(len(r.OutsideLinks), wire.MaxOutsideLinks)]
	for i, link := range r.OutsideLinks {
		r.OutsideLinks[i] = printable(link[:min(len(link), maxLink)])
	}
	return r, nil
}

var reasons = map[wire.Reason]error{
	wire.HookFailed: ErrHookFailed, wire.PathMissing: ErrPathMissing, wire.TooLarge: ErrTooLarge,
	wire.NoSpace: ErrNoSpace, wire.Configured: ErrConfigured, wire.Mismatch: ErrMismatch, wire.Restarting: ErrRestarting,
}

func parseFailure(f wire.Frame) error {
	var failure wire.Error
	if err := f.Decode(&failure); err != nil {
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if failure.Reason == wire.NoSpace && failure.Need > 0 {
		return &NoSpaceError{Need: failure.Need, Have: max(failure.Have, 0)}
	}
	if failure.Reason == wire.TooLarge && failure.Need > 0 {
		return &TooLargeError{Size: failure.Need}
	}
	reason := reasons[failure.Reason]
	if reason == nil {
		reason = ErrGuest
	}
	return fmt.Errorf("%w: %s", reason, printable(failure.Message))
}

// printable makes a guest's message safe for a condition or a terminal.
func printable(message string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, strings.ToValidUTF8(message[:min(len(message), maxMessage)], "?"))
}
