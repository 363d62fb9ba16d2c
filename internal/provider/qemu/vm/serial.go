package vm

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/atomicfile"
)

// serialLine is the serial one to the agent. What it says is written down where the agent of a
// sandbox writes it itself.
type serialLine struct {
	conn  net.Conn
	state string // directory

	mu    sync.Mutex
	there bool // the agent has spoken
	last  *guest.End
}

// read what the agent says, until QEMU ends. Whoever is root in the machine can say
// anything: what isn't understood is left out.
func (l *serialLine) read() error {
	if err := os.MkdirAll(l.state, 0o700); err != nil {
		return err
	}
	words := bufio.NewScanner(l.conn)
	for words.Scan() {
		var w guest.HostMessage
		if json.Unmarshal(words.Bytes(), &w) != nil {
			continue
		}
		l.mu.Lock()
		if w.End != nil {
			l.last = w.End
		}
		if w.HostKey != "" {
			l.there, l.last = true, nil
		}
		l.mu.Unlock()
		if w.HostKey != "" {
			if err := atomicfile.Write(filepath.Join(l.state, guest.HostKeyFile+".pub"), []byte(w.HostKey+"\n"), 0o600); err != nil {
				return err
			}
		}
	}
	_, _ = io.Copy(io.Discard, l.conn) // a word that is too long is the last one that is heard
	return nil
}

// stop tells the agent to end the machine; false: there is none yet.
func (l *serialLine) stop() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.there {
		return false
	}
	data, err := json.Marshal(guest.HostMessage{Stop: true})
	if err == nil {
		_, err = l.conn.Write(append(data, '\n'))
	}
	return err == nil
}

// end writes down that the machine has powered itself off.
func (l *serialLine) end() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		l.last = &guest.End{Reason: guest.ReasonPowerOff}
	}
	data, err := json.Marshal(l.last)
	return errors.Join(err, atomicfile.Write(filepath.Join(l.state, guest.EndFile), data, 0o600))
}
