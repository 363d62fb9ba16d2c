package transfer_test

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
)

// doubled returns a directory in which each level contains the next level twice.
func (s *script) doubled(levels int, leaf format.Node) format.Node {
	for range levels {
		other := leaf
		other.Name = "other"
		leaf = s.dir("dir", leaf, other)
	}
	return leaf
}

// streams lists outputs of a guest, and the errors that a backup must return for them.
var streams = map[string]struct {
	write func(*script)
	want  error
}{
	"valid":          {func(s *script) { s.app(s.file("a", "content"), s.dir("b")) }, nil},
	"sibling":        {func(s *script) { s.result(s.dir("srv", s.dir("app"), s.file("other", "x"))) }, transfer.ErrInvalidTree},
	"other top":      {func(s *script) { s.result(s.dir("etc"), s.dir("srv", s.dir("app"))) }, transfer.ErrInvalidTree},
	"required path":  {func(s *script) { s.result(s.dir("srv")) }, transfer.ErrPathMissing},
	"not a tree":     {func(s *script) { s.app(s.rawDir("a", []byte("junk"))) }, transfer.ErrInvalidTree},
	"dot dot":        {func(s *script) { s.app(s.rawDir("a", []byte(`{"nodes":[{"name":"..","type":"file"}]}`))) }, transfer.ErrInvalidTree},
	"device":         {func(s *script) { s.app(format.Node{Name: "a", Type: "dev", Mode: fs.ModeDevice}) }, transfer.ErrInvalidTree},
	"long name":      {func(s *script) { s.app(s.dir(strings.Repeat("n", 256))) }, transfer.ErrInvalidTree},
	"shared files":   {func(s *script) { s.app(s.doubled(5, s.file("a", strings.Repeat("x", 64<<10)))) }, transfer.ErrTooLarge},
	"shared trees":   {func(s *script) { s.app(s.doubled(60, s.dir("a"))) }, transfer.ErrTooLarge},
	"oversized blob": {func(s *script) { s.add(wire.KindChunk, make([]byte, format.ZeroChunkSize+1)) }, transfer.ErrProtocol},
	"empty blob":     {func(s *script) { s.add(wire.KindChunk, nil) }, transfer.ErrProtocol},
	"short offer":    {func(s *script) { s.add(wire.KindOffer, []byte{0}) }, transfer.ErrProtocol},
	"read":           {func(s *script) { s.add(wire.KindWant, wire.EncodeRefs(make([]wire.Ref, 1))) }, transfer.ErrProtocol},
	"fence ID":       {func(s *script) { s.add(wire.KindResult, []byte(`{"fenceID":"\u001b"}`)) }, transfer.ErrProtocol},
	"failure":        {func(s *script) { s.add(wire.KindFailure, []byte(`{"message":"a\n\u001b[2J"}`)) }, transfer.ErrGuest},
	"early end":      {func(s *script) { s.file("a", "content") }, transfer.ErrDisconnected},
	"linked ancestor": {func(s *script) {
		s.result(format.Node{Name: "srv", Type: format.Symlink, Mode: fs.ModeSymlink, LinkTarget: "/etc"})
	}, transfer.ErrInvalidTree},
	"understated size": {func(s *script) {
		n := s.file("a", "content")
		n.Size = 1
		s.app(n)
	}, transfer.ErrInvalidTree},
	"overflowing size": {func(s *script) { s.app(format.Node{Name: "a", Type: format.File, Size: 1 << 63}) }, transfer.ErrTooLarge},
	"missing chunk": {func(s *script) {
		root := s.app(format.Node{Name: "a", Type: format.File, Size: 1, Content: []format.ID{{1}}})
		s.add(wire.KindResult, resultFor(root))
	}, transfer.ErrIncomplete},
	"deep": {func(s *script) {
		n := s.dir("a")
		for range wire.MaxDepth {
			n = s.dir("a", n)
		}
		s.app(n)
	}, transfer.ErrTooLarge},
	"endless blobs": {func(s *script) {
		for i := range byte(40) {
			s.add(wire.KindChunk, bytes.Repeat([]byte{i}, format.ChunkSize))
		}
	}, transfer.ErrTooLarge},
}

func TestBackupValidatesStream(t *testing.T) {
	t.Parallel()
	for name, c := range streams {
		t.Run(name, func(t *testing.T) {
			s := &script{t: t}
			c.write(s)
			session, _ := replay(s.bytes())
			_, err := session.Backup(t.Context(), store{}, options)
			require.ErrorIs(t, err, c.want)
			requirePrintable(t, err)
		})
	}
}

func TestGreeting(t *testing.T) {
	t.Parallel()
	s := &script{t: t}
	s.app()
	for output, want := range map[string]error{
		"Welcome!\nno newline" + string(s.bytes()):                          nil,
		"infra-guest data protocol 2\n":                                     transfer.ErrVersion,
		"infra-guest data protocol 1\nthis is not compressed":               transfer.ErrProtocol,
		"infra-guest data protocol 1\n\x28\xb5\x2f\xfd\x00\xa0\x00\x00\x00": transfer.ErrProtocol, // a window of 1 GiB
		strings.Repeat("y\n", 1<<20):                                        transfer.ErrProtocol,
	} {
		session, _ := replay([]byte(output))
		_, err := session.Backup(t.Context(), store{}, options)
		require.ErrorIs(t, err, want, "output %.40q", output)
	}
}

// A repository has two backups. A guest that restores one of them must not get a blob of the other,
// must not fetch without end, and must report the right root hash.
func TestRestoreServesOnlyItsBackup(t *testing.T) {
	t.Parallel()
	blobs := store{}
	var roots []format.ID
	for _, content := range []string{"private", "restored"} {
		s := &script{t: t}
		roots = append(roots, s.app(s.file("a", content)))
		session, _ := replay(s.bytes())
		_, err := session.Backup(t.Context(), blobs, options)
		require.NoError(t, err)
	}
	own := wire.Ref{ID: format.Hash([]byte("restored"))}
	for name, c := range map[string]struct {
		wants  []wire.Ref
		root   format.ID
		want   error
		served []string
	}{
		"own chunk":   {[]wire.Ref{own}, roots[1], nil, []string{"restored"}},
		"other root":  {[]wire.Ref{own}, roots[0], transfer.ErrMismatch, []string{"restored"}},
		"other chunk": {[]wire.Ref{{ID: format.Hash([]byte("private"))}}, roots[1], transfer.ErrProtocol, nil},
		"other tree":  {[]wire.Ref{{Type: format.TreeBlob, ID: roots[0]}}, roots[1], transfer.ErrProtocol, nil},
		"repeated":    {slices.Repeat([]wire.Ref{own}, wire.MaxRefs), roots[1], transfer.ErrProtocol, nil},
	} {
		s := &script{t: t}
		s.add(wire.KindWant, wire.EncodeRefs(c.wants))
		s.add(wire.KindResult, resultFor(c.root))
		session, input := replay(s.bytes())
		_, err := session.Restore(t.Context(), blobs, transfer.RestoreOptions{Tree: roots[1], Paths: options.Paths})
		require.ErrorIs(t, err, c.want, name)
		var served []string
		for _, f := range readFrames(input)[1:] {
			served = append(served, string(f.Payload))
		}
		require.Equal(t, c.served, served, name)
	}

	session, input := replay(nil)
	_, err := session.Restore(t.Context(), blobs, transfer.RestoreOptions{Tree: roots[1], Paths: []string{"/srv/other"}})
	require.ErrorIs(t, err, transfer.ErrInvalidTree)
	require.Zero(t, input.Len(), "a tree outside the paths must not reach the guest")
}

func readFrames(input io.Reader) (frames []wire.Frame) {
	for r := wire.NewReader(input); ; {
		f, err := r.Read()
		if err != nil {
			return frames
		}
		frames = append(frames, f)
	}
}

// A guest reports a fixed amount of work each minute, and sends no blob. The backup must wait ten minutes
// for a guest that does almost nothing, and only one hour for a guest that claims to be busy.
func TestStalledGuest(t *testing.T) {
	t.Parallel()
	for work, want := range map[int64]time.Duration{0: 10 * time.Minute, 1: 10 * time.Minute, 1 << 20: time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			in, out := io.Pipe()
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				w := wire.NewWriter(out)
				for total := work; w.Send(wire.KindProgress, wire.Progress{Work: total}) == nil; total += work {
					time.Sleep(time.Minute)
				}
			}()
			start := time.Now() // the clock is simulated
			_, err := transfer.New(stream{in, io.Discard}).Backup(t.Context(), store{}, options)
			require.ErrorIs(t, err, transfer.ErrStalled)
			require.Equal(t, want, time.Since(start).Round(time.Minute), "%d bytes each minute", work)
			<-ended
		})
	}
}

// A guest on a slow link sends one chunk each minute. The backup must continue until its context ends.
func TestSlowGuest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		in, out := io.Pipe()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for w := wire.NewWriter(out); w.Write(wire.KindChunk, make([]byte, 64<<10)) == nil && w.Flush() == nil; {
				time.Sleep(time.Minute)
			}
		}()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		_, err := transfer.New(stream{in, io.Discard}).Backup(ctx, store{}, options)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		<-ended
	})
}

func TestInvalidPaths(t *testing.T) {
	t.Parallel()
	for _, paths := range [][]string{nil, {"/"}, {"srv"}, {"/srv/"}, {"/srv/../etc"}, {"/srv", "/srv"}, {"/srv", "/srv/app"}, {"/srv/app", "/srv"}} {
		session, input := replay(nil)
		_, err := session.Backup(t.Context(), store{}, transfer.BackupOptions{Paths: paths})
		require.ErrorContains(t, err, "path")
		require.Zero(t, input.Len(), "the paths %q reached the guest", paths)
	}
}

// expectingStore serves no chunk until all chunks have been announced.
type expectingStore struct {
	store
	announced sync.WaitGroup
}

func (s *expectingStore) Expect(chunks []format.ID) { s.announced.Add(-len(chunks)) }

func (s *expectingStore) LoadBlob(ctx context.Context, t format.BlobType, id format.ID) ([]byte, error) {
	if t == format.DataBlob {
		s.announced.Wait()
	}
	return s.store.LoadBlob(ctx, t, id)
}

// If the session reads a request only after it has answered the previous one, the test ends in a deadlock.
func TestRestoreAnnouncesLaterRequestsWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, source := &script{t: t}, &expectingStore{store: store{}}
		root := old.app(old.file("a", "first"), old.file("b", "second"))
		session, _ := replay(old.bytes())
		_, err := session.Backup(t.Context(), source.store, options)
		require.NoError(t, err)

		next := &script{t: t}
		for _, content := range []string{"first", "second"} {
			next.add(wire.KindWant, wire.EncodeRefs([]wire.Ref{{ID: format.Hash([]byte(content))}}))
			source.announced.Add(1)
		}
		next.add(wire.KindResult, resultFor(root))
		session, _ = replay(next.bytes())
		_, err = session.Restore(t.Context(), source, transfer.RestoreOptions{Tree: root, Paths: options.Paths})
		require.NoError(t, err)
	})
}
