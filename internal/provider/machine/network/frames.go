package network

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"golang.org/x/time/rate"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

const (
	// maxFrame is the size of the largest frame that QEMU passes on.
	maxFrame = 68 << 10
	// batchSize is the size at which a batch of frames is complete and is written to QEMU.
	batchSize = 64 << 10
	// maxBatch is the maximum size of a write.
	maxBatch = batchSize + 4 + maxFrame
)

// newLimiter returns the bandwidth limiter for one direction. Its burst size is a tenth of a
// second's worth of traffic.
func (n *Network) newLimiter() *rate.Limiter {
	if n.config.Bandwidth == 0 {
		return rate.NewLimiter(rate.Inf, 0)
	}
	return rate.NewLimiter(rate.Limit(n.config.Bandwidth), max(maxBatch, int(n.config.Bandwidth/10)))
}

// receive reads frames from QEMU and passes them to the stack. QEMU prefixes each frame with its length as a
// 4-byte big-endian integer.
func (n *Network) receive(ctx context.Context, wire io.Reader) error {
	in, limiter := bufio.NewReaderSize(wire, maxFrame), n.newLimiter()
	var size [4]byte
	for {
		if _, err := io.ReadFull(in, size[:]); err != nil {
			return ended(err)
		}
		length := binary.BigEndian.Uint32(size[:])
		if length > maxFrame {
			return fmt.Errorf("virtual machine network: invalid frame length of %d bytes", length)
		}
		frame := buffer.NewViewSize(int(length))
		_, err := io.ReadFull(in, frame.AsSlice())
		if err == nil {
			err = limiter.WaitN(ctx, frame.Size())
		}
		if err != nil {
			frame.Release()
			return ended(err)
		}
		if n.holdPing(frame.AsSlice()) {
			frame.Release()
		} else {
			n.inject(frame)
		}
	}
}

// inject passes a frame from the machine to the TCP/IP stack. The stack releases the frame's
// buffer.
func (n *Network) inject(frame *buffer.View) {
	packet := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithView(frame)})
	n.link.InjectInbound(0, packet)
	packet.DecRef()
}

// send passes the stack's frames to QEMU. If several frames are waiting, it uses one system call to
// write them together.
func (n *Network) send(ctx context.Context, wire io.Writer) error {
	var batch []byte
	for limiter := n.newLimiter(); ; batch = batch[:0] {
		packet := n.link.ReadContext(ctx)
		if packet == nil {
			return ended(ctx.Err())
		}
		for ; packet != nil; packet = n.link.Read() {
			batch = appendFrame(batch, packet)
			packet.DecRef()
			if len(batch) >= batchSize {
				break
			}
		}
		_, err := wire.Write(batch)
		if err == nil {
			err = limiter.WaitN(ctx, len(batch))
		}
		if err != nil {
			return ended(err)
		}
	}
}

// appendFrame appends the length and the content of a frame.
func appendFrame(batch []byte, packet *stack.PacketBuffer) []byte {
	batch = binary.BigEndian.AppendUint32(batch, uint32(packet.Size()))
	for _, part := range packet.AsSlices() {
		batch = append(batch, part...)
	}
	return batch
}

// ended returns errEnded for a closed connection. The argument is the error that closed the
// connection. If that error is unexpected, the result wraps it too.
func ended(err error) error {
	if err == nil || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrClosed) || errors.Is(err, context.Canceled) {
		return errEnded
	}
	return fmt.Errorf("%w: %w", errEnded, err)
}
