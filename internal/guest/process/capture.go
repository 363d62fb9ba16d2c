package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
)

// Capture runs a program from the agent's PATH and returns its standard output. It returns an error
// if the program fails, and kills the program when ctx ends.
func (t *Table) Capture(ctx context.Context, name string, args ...string) ([]byte, error) {
	program, err := exec.LookPath(name)
	if err != nil {
		return nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer r.Close() //nolint:errcheck // only read
	p, err := t.Start(&exec.Cmd{Path: program, Args: append([]string{program}, args...), Stdout: w, SysProcAttr: &syscall.SysProcAttr{Setsid: true}})
	_ = w.Close()
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = errors.Join(p.Signal(syscall.SIGKILL), r.Close()) })()
	out, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	select {
	case <-p.Ended():
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if code := p.ExitCode(); code != 0 {
		return nil, fmt.Errorf("%s failed with exit code %d", name, code)
	}
	return out, nil
}
