package vm

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net"
	"path/filepath"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// serialLine is the serial connection to the agent. It saves the agent's reports to files. An agent
// that runs in a sandbox instead of a machine writes the same files directly.
type serialLine struct {
	conn  net.Conn
	state string // the state directory
	// received, if set, is called for each valid message.
	received func(running context.Context, m *guest.HostMessage)
	// synced receives a value when the agent has replied to a Sync message.
	synced chan struct{}

	mu      sync.Mutex
	started bool // true once the agent has sent its host key
	last    *guest.End
}

// read handles the agent's messages until QEMU exits. The machine's root user can send arbitrary
// data, so invalid messages are ignored.
func (l *serialLine) read(running context.Context) {
	saved := ""
	for lines := bufio.NewScanner(l.conn); lines.Scan(); {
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
			l.save(running, guest.HostKeyFile+".pub", saved+"\n")
		}
		if w.Synced {
			select {
			case l.synced <- struct{}{}:
			default:
			}
		}
		if l.received != nil {
			l.received(running, &w)
		}
	}
	_, _ = io.Copy(io.Discard, l.conn) // nothing is read after a line that is too long
}

// save writes a file in the state directory. It retries until the context ends, because the host's disk may be full.
func (l *serialLine) save(running context.Context, name, content string) {
	for atomicfile.Write(filepath.Join(l.state, name), []byte(content), 0o600) != nil {
		select {
		case <-running.Done():
			return
		case <-time.After(resumeInterval):
		}
	}
}

// agentStarted reports whether the agent has sent a message since the machine started.
func (l *serialLine) agentStarted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.started
}

// stop asks the agent to shut the machine down. QEMU queues the message until the agent opens the port.
func (l *serialLine) stop() { l.send(guest.HostMessage{Stop: true}) }

func (l *serialLine) send(m guest.HostMessage) {
	if data, err := json.Marshal(m); err == nil {
		_, _ = l.conn.Write(append(data, '\n')) // it fails only if QEMU has exited
	}
}

// end writes a file to record that the machine has powered itself off. Without that
// file, the provider would start the machine again. If the host's disk is full, the method
// therefore retries until ctx is canceled.
func (l *serialLine) end(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		l.last = &guest.End{Reason: guest.ReasonPowerOff}
	}
	data, err := json.Marshal(l.last)
	if err == nil {
		l.save(ctx, guest.EndFile, string(data))
	}
	return err
}
