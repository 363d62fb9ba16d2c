package proxy

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"sync"
)

// readAheadBytes is how much of a body without a length is read before the visitor takes it.
const readAheadBytes = 128 << 10

// readAhead is the body of a response without a length. Most such responses are small compressed files, and a page has
// hundreds of them. Reading ahead finds their end, so only a longer one is charged a whole SSH window.
type readAhead struct {
	source io.ReadCloser
	stream *stream
	start  sync.Once
	filler sync.WaitGroup

	// changed is signaled after each change of the remaining fields, which its lock guards.
	changed *sync.Cond
	buffer  bytes.Buffer
	err     error
}

func newReadAhead(source io.ReadCloser, s *stream) *readAhead {
	return &readAhead{source: source, stream: s, changed: sync.NewCond(&sync.Mutex{})}
}

func (b *readAhead) Read(p []byte) (int, error) {
	b.start.Do(func() { b.filler.Go(b.fill) }) // The end of the source changes the trailers, which ReverseProxy reads before.
	b.changed.L.Lock()
	defer b.changed.L.Unlock()
	for b.buffer.Len() == 0 {
		if b.err != nil {
			return 0, b.err
		}
		b.changed.Wait()
	}
	b.changed.Broadcast()
	return b.buffer.Read(p)
}

func (b *readAhead) fill() {
	for chunk, more := make([]byte, maxFrameBytes), true; more; {
		n, err := b.source.Read(chunk)
		more = b.add(chunk[:n], err)
	}
	b.stream.freeSlot() // Nothing remains in the SSH window.
}

// add stores the result of a read, waits for room, and reports whether to read more.
func (b *readAhead) add(data []byte, err error) bool {
	b.changed.L.Lock()
	defer b.changed.L.Unlock()
	b.buffer.Write(data)
	b.err = cmp.Or(b.err, err)
	b.changed.Broadcast()
	for b.buffer.Len() > readAheadBytes-maxFrameBytes && b.err == nil {
		window := b.stream.transfer(windowBytes - readAheadBytes)
		window.backlog = true
		finish := b.stream.socket.server.watch(window, never, b.stream.reset)
		b.changed.Wait()
		finish()
	}
	return b.err == nil
}

func (b *readAhead) Close() error {
	b.add(nil, net.ErrClosed)
	defer b.filler.Wait()
	return b.source.Close()
}
