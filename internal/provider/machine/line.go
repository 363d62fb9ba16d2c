package machine

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// Line is the connection to the agent. It saves the agent's reports in the working directory, which
// must be the state directory. An agent that runs in a sandbox instead of a machine writes the same
// files directly.
type Line struct {
	// Received, if set, is called for each valid message.
	Received func(running context.Context, m *guest.HostMessage)
	// Synced, if set, receives a value when the agent has replied to a Sync message. It must be buffered.
	Synced chan struct{}

	mu       sync.Mutex
	conn     net.Conn
	started  bool // true once the agent has sent its host key
	stopping bool
	last     *guest.End
}

// Serve handles the agent's messages until the connection ends. A container's agent connects again
// when it restarts. The machine's root user can send arbitrary data, so invalid messages are ignored.
func (l *Line) Serve(running context.Context, conn net.Conn) {
	l.mu.Lock()
	l.conn = conn
	stopping := l.stopping
	l.mu.Unlock()
	if stopping {
		l.Stop()
	}
	saved := ""
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		var w guest.HostMessage
		if json.Unmarshal(lines.Bytes(), &w) != nil {
			continue
		}
		l.mu.Lock()
		if w.End != nil {
			l.last = w.End
		}
		if w.HostKey != "" {
			l.started, l.last = true, nil
		}
		l.mu.Unlock()
		if w.HostKey != "" && w.HostKey != saved {
			saved = w.HostKey
			l.Save(running, guest.HostKeyFile+".pub", saved+"\n")
		}
		if w.Synced {
			select {
			case l.Synced <- struct{}{}:
			default:
			}
		}
		if l.Received != nil {
			l.Received(running, &w)
		}
	}
	_, _ = io.Copy(io.Discard, conn) // nothing is read after a line that is too long
}

// Save writes a file in the state directory. It retries until the context ends, because the host's disk may be full.
func (l *Line) Save(running context.Context, name, content string) {
	for atomicfile.Write(name, []byte(content), 0o600) != nil {
		select {
		case <-running.Done():
			return
		case <-time.After(ResumeInterval):
		}
	}
}

// AgentStarted reports whether the agent has sent a message since the machine started.
func (l *Line) AgentStarted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.started
}

// Stop asks the agent to shut the machine down. An agent that starts later also receives the request.
func (l *Line) Stop() {
	l.mu.Lock()
	l.stopping = true
	l.mu.Unlock()
	l.Send(guest.HostMessage{Stop: true})
}

// Send sends a message if there is a connection.
func (l *Line) Send(m guest.HostMessage) {
	l.mu.Lock()
	conn := l.conn
	l.mu.Unlock()
	if data, err := json.Marshal(m); err == nil && conn != nil {
		_, _ = conn.Write(append(data, '\n')) // it fails only if the connection has ended
	}
}

// End writes a file to record that the machine has powered itself off. Without that
// file, the provider would start the machine again. If the host's disk is full, the method
// therefore retries until ctx is canceled.
func (l *Line) End(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		l.last = &guest.End{Reason: guest.ReasonPowerOff}
	}
	data, err := json.Marshal(l.last)
	if err == nil {
		l.Save(ctx, guest.EndFile, string(data))
	}
	return err
}
