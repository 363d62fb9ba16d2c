package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	agent "socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// guest is one guest's part of a place.
type guest struct {
	dir    string // its disk
	step   func(string)
	record record
}

// record is what is known of a guest beside its disk.
type record struct {
	// Port for ssh, and those for the guest's own ports by their names.
	Port  int            `json:"port"`
	Ports map[string]int `json:"ports,omitempty"`
	// Made says that the disk was there.
	Made bool `json:"made,omitempty"`
	// Starting says that a process may have been started that isn't written down.
	Starting bool `json:"starting,omitempty"`
	// Process that runs the guest, or did last; nil: none was started.
	Process *process `json:"process,omitempty"`
	// StartedAt is when, and Short how many starts in a row didn't last.
	StartedAt time.Time `json:"startedAt,omitzero"`
	Short     int       `json:"short,omitempty"`
	// Boot is the ledger's boot that the process and any power-off belong to.
	Boot int64 `json:"boot,omitempty"`
}

func (at deploymentDir) guest(name string) (*guest, error) {
	g := &guest{dir: filepath.Join(at.guests(), name), step: at.step}
	_, err := readJSON(g.dir+".json", &g.record)
	return g, err
}

func (g *guest) write() error {
	defer g.step("record")
	return writeJSON(g.dir+".json", &g.record)
}

// state is what the guest says of itself. It may put anything there.
func (g *guest) state() string { return filepath.Join(g.dir, "state") }

// ended is nil where the guest hasn't powered itself off, or doesn't say it properly: nothing
// that it writes keeps it from being started or deleted.
func (g *guest) ended() *agent.End {
	e, err := agent.ReadEnd(g.state())
	if err != nil {
		return nil
	}
	return e
}

// hostKeys are there before the guest answers.
func (g *guest) hostKeys() []string {
	key, err := agent.HostKey(g.state())
	if err != nil {
		return nil
	}
	return []string{key}
}

// running is the process of the guest; nil: none runs.
func (g *guest) running() *process {
	switch {
	case g.record.Process.alive():
		return g.record.Process
	case g.record.Starting:
		return find(g.dir)
	}
	return nil
}

// awaitUnlocked waits until no process holds the guest's lock. The child of a killed supervisor exits
// slightly later than the supervisor, and can write to the disk until then.
func (g *guest) awaitUnlocked() error {
	lock, err := os.Open(filepath.Join(g.dir, "lock"))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing was written
	for deadline := time.Now().Add(killAfter); ; time.Sleep(time.Millisecond) {
		err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return err
		}
		if time.Now().After(deadline) {
			return errors.New("a process of the guest is still running")
		}
	}
}

// seed has the guest's process find what it reads when it starts. It tells whether that was
// something else before.
func (g *guest) seed(k Kind, told *Guest) (changed bool, err error) {
	files, err := k.Files(told)
	if err != nil {
		return false, err
	}
	for name, content := range files {
		path := filepath.Join(g.dir, name)
		if was, err := os.ReadFile(path); err == nil && bytes.Equal(was, content) {
			continue
		}
		changed = true
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { //nolint:gosec // the guest reads it, as another user perhaps
			return false, err
		}
		if err := writeFile(path, content); err != nil {
			return false, err
		}
	}
	return changed, nil
}

// start the guest's process. It outlives this one.
func (g *guest) start(command []string, now time.Time) error {
	if now.Sub(g.record.StartedAt) < provider.Steady && !now.Before(g.record.StartedAt) {
		g.record.Short++
	} else {
		g.record.Short = 0
	}
	g.record.Starting, g.record.StartedAt = true, now
	if err := g.write(); err != nil {
		return err
	}
	log, err := os.OpenFile(g.dir+".log", os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()                               //nolint:errcheck // the guest writes to it
	cmd := exec.Command(command[0], command[1:]...) //nolint:gosec,noctx // the program that was configured; it ends when it is told to, not with whoever started it
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // nothing else of ours is the guest's to know
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start: %w", err)
	}
	g.step("process")
	g.record.Process, _ = processOf(cmd.Process.Pid)
	g.record.Starting = false
	return errors.Join(g.write(), cmd.Process.Release())
}

// check once whether guests can run here.
func (p *Provider) check(ctx context.Context) error {
	p.mu.Lock()
	closed, checked := p.closed, p.checked
	p.mu.Unlock()
	if closed {
		return errClosed
	}
	if checked {
		return nil
	}
	if err := p.kind.Check(ctx); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.checked = true
	return nil
}
