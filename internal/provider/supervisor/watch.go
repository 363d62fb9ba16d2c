package supervisor

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"k8s.io/klog/v2"

	agent "socialweb.computer/infra-apiserver/internal/guest"
)

const (
	// minProbeInterval and maxProbeInterval limit the time between attempts to connect to a
	// starting guest.
	minProbeInterval = 10 * time.Millisecond
	maxProbeInterval = 500 * time.Millisecond
	// greetingTimeout is how long a guest may take to send its SSH identification string.
	greetingTimeout = time.Second
)

// watch monitors one process of a guest. It detects when the guest first responds and when the process exits.
type watch struct {
	process      process
	hasResponded bool
	// report is the most recent Report. reportChanged is true if the controllers have not been
	// notified of that Report yet.
	report        Report
	reportChanged bool
}

// follow reports whether a guest responds. It also starts to monitor the guest's process, if
// necessary. If the guest has not responded yet, follow probes it directly instead of waiting for
// the monitor. Otherwise, two controllers could detect the first response at different times and
// report conflicting states.
func (p *Provider) follow(ctx context.Context, at deploymentDir, g *guest, running process) bool {
	if p.hasResponded(g, running, false) {
		return true
	}
	address := p.sshAddress(g)
	hasResponded := probeSSH(ctx, address)
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.watches[g.dir]; w != nil && w.process == running {
		w.hasResponded = w.hasResponded || hasResponded
		return w.hasResponded
	}
	handle, err := running.open()
	if handle == nil || err != nil || p.closed {
		if handle != nil {
			_ = handle.Close() // nothing was written
		}
		return false // If the process has exited in the meantime, the next Observe call reports it.
	}
	p.watches[g.dir] = &watch{process: running, hasResponded: hasResponded}
	watching, cancel := context.WithCancel(p.ctx)
	p.wg.Go(func() { // Wait until the guest responds.
		if !hasResponded && waitForSSH(watching, address) {
			p.hasResponded(g, running, true)
			p.notifyAll(at)
		}
	})
	p.wg.Go(func() { // Wait until the process exits.
		defer cancel()
		stop := context.AfterFunc(p.ctx, func() { _ = handle.SetReadDeadline(time.Unix(1, 0)) }) // interrupts await
		defer stop()
		ended := await(handle)
		_ = handle.Close() // nothing was written
		p.forget(g, running)
		if ended {
			p.notifyAll(at)
		}
	})
	return hasResponded
}

func (p *Provider) sshAddress(g *guest) string {
	return net.JoinHostPort(p.config.Address, strconv.Itoa(g.record.Port))
}

// checkNoOtherServer returns an error if an SSH server responds at the address of a guest that is not
// running. After the start, follow would mistake that server for the guest.
func (p *Provider) checkNoOtherServer(ctx context.Context, g *guest) error {
	address := p.sshAddress(g)
	if !probeSSH(ctx, address) {
		return nil
	}
	// The agent of a killed guest can respond for a moment longer.
	if err := g.awaitUnlocked(); err != nil || !probeSSH(ctx, address) {
		return err
	}
	return fmt.Errorf("another SSH server listens at the guest's address %s: stop that server", address)
}

// hasResponded reports whether a monitored guest has answered an SSH probe. The argument now is
// true if the guest has just answered. The method remembers that answer for later calls.
func (p *Provider) hasResponded(g *guest, running process, now bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.watches[g.dir]
	if w == nil || w.process != running {
		return false
	}
	w.hasResponded = w.hasResponded || now
	return w.hasResponded
}

func (p *Provider) forget(g *guest, ended process) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.watches[g.dir]; w != nil && w.process == ended {
		delete(p.watches, g.dir)
	}
}

// waitForSSH waits until a guest responds at address. It returns false if ctx is canceled first.
func waitForSSH(ctx context.Context, address string) bool {
	for pause := minProbeInterval; ; pause = min(2*pause, maxProbeInterval) {
		if probeSSH(ctx, address) {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(pause):
		}
	}
}

// probeSSH reports whether an SSH server responds at address.
func probeSSH(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, greetingTimeout)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer conn.Close() //nolint:errcheck // only the greeting matters
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()
	// The agent in a cloud image waits for the client's identification string, which determines
	// whether the agent or sshd serves the connection.
	_, _ = io.WriteString(conn, agent.ClientVersionPrefix+"probe\r\n")
	greeting := make([]byte, len("SSH-"))
	if _, err := io.ReadFull(conn, greeting); err != nil {
		klog.FromContext(ctx).V(4).Info("Guest is not responding yet", "address", address, "err", err)
		return false
	}
	return bytes.Equal(greeting, []byte("SSH-"))
}
