package network

import (
	"encoding/binary"
	"io"
)

// tap adds QEMU's length prefix to the frames of a tap device.
type tap struct {
	device io.ReadWriteCloser
	// unread is the part of buffer that Read has not returned yet.
	buffer, unread []byte
}

// NewTap returns the argument of [Network.Run] for a tap device, which reads and writes one frame at a time.
func NewTap(device io.ReadWriteCloser) io.ReadWriteCloser {
	return &tap{device: device, buffer: make([]byte, 4+maxFrame)}
}

// Read implements io.Reader.
func (t *tap) Read(p []byte) (int, error) {
	if len(t.unread) == 0 {
		n, err := t.device.Read(t.buffer[4:])
		if err != nil {
			return 0, err
		}
		binary.BigEndian.PutUint32(t.buffer, uint32(n))
		t.unread = t.buffer[:4+n]
	}
	n := copy(p, t.unread)
	t.unread = t.unread[n:]
	return n, nil
}

// Write implements io.Writer for a batch of whole frames.
func (t *tap) Write(batch []byte) (int, error) {
	for rest := batch; len(rest) > 0; {
		end := 4 + binary.BigEndian.Uint32(rest)
		_, _ = t.device.Write(rest[4:end]) // The frame is lost while the guest's interface is down.
		rest = rest[end:]
	}
	return len(batch), nil
}

// Close implements io.Closer.
func (t *tap) Close() error { return t.device.Close() }
