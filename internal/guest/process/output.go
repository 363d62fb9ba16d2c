package process

import (
	"errors"
	"io"
	"os"
	"syscall"
	"time"
)

// Output copies what processes write to a pipe or a terminal, until all writers have closed it or
// Close is called.
type Output struct {
	file    *os.File
	to      io.Writer
	flushed chan struct{}
	ended   chan struct{}
}

// flushLimit is the number of bytes after which Flush stops copying. It exceeds the capacity of a
// pipe. Without a limit, a process that keeps writing could block Flush forever.
const flushLimit = 1 << 20

// NewOutput starts copying the data from a file to a writer. The file must be pollable.
func NewOutput(file *os.File, to io.Writer) *Output {
	o := &Output{file: file, to: to, flushed: make(chan struct{}), ended: make(chan struct{})}
	go o.copy()
	return o
}

// Ended returns a channel that is closed when no writer is left or the Output has been closed.
func (o *Output) Ended() <-chan struct{} { return o.ended }

// Flush blocks until all data written before the call has been copied. Use it after a process has
// exited, when other processes may still have the pipe open.
func (o *Output) Flush() {
	if o.file.SetReadDeadline(time.Unix(0, 1)) != nil {
		<-o.ended // the file is already closed
		return
	}
	select {
	case <-o.flushed:
	case <-o.ended:
	}
}

// Close stops copying. Later writes to the pipe or terminal fail.
func (o *Output) Close() {
	_ = o.file.Close() // only read
	<-o.ended
}

func (o *Output) copy() {
	defer close(o.ended)
	buffer := make([]byte, 32<<10)
	for {
		n, err := o.file.Read(buffer)
		if _, failed := o.to.Write(buffer[:n]); failed != nil {
			_ = o.file.Close() // only read
			return
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = o.drain(buffer)
		}
		if err != nil {
			_ = o.file.Close() // only read
			return
		}
	}
}

// drain copies the buffered data without waiting for more. It uses raw reads, because os.File does
// not attempt a read once its deadline has passed.
func (o *Output) drain(buffer []byte) error {
	raw, err := o.file.SyscallConn()
	if err != nil {
		return err
	}
	if err := o.file.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	for copied := 0; copied < flushLimit; {
		var n int
		var failed error
		if err := raw.Control(func(fd uintptr) { n, failed = syscall.Read(int(fd), buffer) }); err != nil {
			return err
		}
		if failed == syscall.EINTR {
			continue
		}
		if failed == syscall.EAGAIN {
			break
		}
		if failed != nil || n <= 0 {
			return io.EOF
		}
		if _, err := o.to.Write(buffer[:n]); err != nil {
			return err
		}
		copied += n
	}
	o.flushed <- struct{}{}
	return nil
}
