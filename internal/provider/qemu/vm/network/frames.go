package network

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"golang.org/x/time/rate"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// maxFrame is larger than any frame that the machine may send.
const maxFrame = 64 << 10

// newLimiter returns the limiter for one direction. It allows a burst of a tenth of a second.
func (n *Network) newLimiter() *rate.Limiter {
	if n.config.Bandwidth == 0 {
		return rate.NewLimiter(rate.Inf, 0)
	}
	return rate.NewLimiter(rate.Limit(n.config.Bandwidth), max(maxFrame, int(n.config.Bandwidth/10)))
}

// receive reads frames from QEMU and passes them to the stack. QEMU prefixes each frame with its length as a
// 4-byte big-endian integer.
func (n *Network) receive(ctx context.Context, wire net.Conn) error {
	in, limiter := bufio.NewReaderSize(wire, maxFrame), n.newLimiter()
	for {
		var size [4]byte
		if _, err := io.ReadFull(in, size[:]); err != nil {
			return ended(err)
		}
		length := binary.BigEndian.Uint32(size[:])
		if length > maxFrame {
			return fmt.Errorf("virtual machine network: invalid frame length of %d bytes", length)
		}
		frame := make([]byte, length)
		if _, err := io.ReadFull(in, frame); err != nil {
			return ended(err)
		}
		if err := limiter.WaitN(ctx, len(frame)); err != nil {
			return ended(err)
		}
		packet := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithData(frame)})
		n.link.InjectInbound(0, packet)
		packet.DecRef()
	}
}

func (n *Network) send(ctx context.Context, wire net.Conn) error {
	for limiter := n.newLimiter(); ; {
		packet := n.link.ReadContext(ctx)
		if packet == nil {
			return ended(ctx.Err())
		}
		frame := packet.ToView().AsSlice()
		_, err := wire.Write(append(binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(frame)), uint32(len(frame))), frame...))
		packet.DecRef()
		if err == nil {
			err = limiter.WaitN(ctx, len(frame))
		}
		if err != nil {
			return ended(err)
		}
	}
}

// ended converts the error that closed the connection to errEnded. It keeps the cause only if it is unexpected.
func ended(err error) error {
	if err == nil || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, context.Canceled) {
		return errEnded
	}
	return fmt.Errorf("%w: %w", errEnded, err)
}
