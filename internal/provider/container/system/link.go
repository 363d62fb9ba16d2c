//go:build linux

package system

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/provider/machine/network"
)

// The link reads these requests from its input, one on each line. It exits at the end of the input.
const (
	requestStop           = "stop"
	requestRecordPowerOff = "power-off"
)

// These are the descriptors that the link inherits.
const (
	tapFD = 3 + iota
	consoleFD
	agentFD
)

// linkProcess is the boot process's handle for the link.
type linkProcess struct {
	requests io.WriteCloser
	// exited ends when the link has exited, after which err is its result.
	exited context.Context
	err    error
}

// startLink starts the link, and closes this process's copies of the files.
func (b *boot) startLink(tap, console *os.File) (*linkProcess, error) {
	agent, err := b.listenForAgent()
	if err != nil {
		return nil, err
	}
	cmd, err := b.child(childLink, tap, console, agent)
	if err != nil {
		return nil, err
	}
	l := &linkProcess{}
	if l.requests, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if err := errors.Join(cmd.Start(), tap.Close(), console.Close(), agent.Close()); err != nil {
		return nil, err
	}
	var exit func()
	l.exited, exit = context.WithCancel(context.Background())
	go func() {
		defer exit()
		l.err = cmd.Wait()
	}()
	return l, nil
}

func (l *linkProcess) send(request string) {
	_, _ = fmt.Fprintln(l.requests, request) // it fails only if the link has exited
}

// end sends a last request, which may be empty, and waits until the link has saved the guest's reports.
func (l *linkProcess) end(request string) error {
	l.send(request)
	_ = l.requests.Close() // the link may have exited
	<-l.exited.Done()
	return l.err
}

// link is the process that serves the guest. It opens the host's ports, and then drops its privileges.
func (b *boot) link() error {
	running, ended := context.WithCancel(context.Background())
	defer ended()
	wires, err := b.Spec.OpenNetwork(running, &b.Config)
	if err != nil {
		return err
	}
	agents, err := net.FileListener(os.NewFile(agentFD, "agent"))
	if err != nil {
		return err
	}
	if err := unix.SetNonblock(tapFD, true); err != nil {
		return err
	}
	if err := machine.EnterState(b.Dir, nil); err != nil {
		return err
	}
	console := machine.NewConsole(".") // The previous boot's user owns the file that this call reads.
	user := uint32(b.FirstID + mappedIDs)
	if err := machine.EnterState(b.Dir, &syscall.Credential{Uid: user, Gid: user}); err != nil {
		return err
	}
	line := &machine.Line{}
	var parts sync.WaitGroup
	parts.Go(func() { console.Record(os.NewFile(consoleFD, "console")) })
	parts.Go(func() {
		for conn, err := agents.Accept(); err == nil; conn, err = agents.Accept() {
			line.Serve(running, conn)
			_ = conn.Close() // the agent has exited
		}
	})
	poweredOff := false
	go func() {
		defer ended()
		for requests := bufio.NewScanner(os.Stdin); requests.Scan(); {
			if requests.Text() == requestStop {
				go line.Stop() // A guest that does not read must not block the other requests.
			}
			poweredOff = requests.Text() == requestRecordPowerOff
		}
	}()
	// Run also returns if the guest deletes its interface. The agent's connection must outlast that.
	err = wires.Run(running, network.NewTap(os.NewFile(tapFD, "tap")))
	<-running.Done()
	_ = agents.Close() // nothing was written
	parts.Wait()
	if poweredOff {
		return line.End(context.Background())
	}
	return err
}
