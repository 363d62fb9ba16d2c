package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// guest represents the directory of one sandbox. Besides the agent's files, the directory contains
// the SSH address, the process ID, the ledger's boot counter, and the file "running". The sandbox
// process keeps that file locked.
type guest struct {
	*sandboxes
	home string
}

func (s *sandboxes) guest(r provider.Ref, name string) guest { return guest{s, s.path(r, name)} }

func (g guest) file(name string) string { return filepath.Join(g.home, name) }

// read returns the content of a file, or "" if it does not exist.
func (g guest) read(name string) string {
	data, _ := os.ReadFile(g.file(name))
	return string(bytes.TrimSpace(data))
}

func (g guest) running() bool {
	f, err := lock(g.file("running"), syscall.LOCK_SH|syscall.LOCK_NB)
	if err == nil {
		_ = f.Close() // nothing was written
	}
	return errors.Is(err, syscall.EWOULDBLOCK)
}

// ensure starts or stops the guest so that it matches the power state in the ledger.
func (g guest) ensure(ctx context.Context, l *provider.Ledger, planned *provider.PlannedGuest) error {
	if l.Plan.Power.Off() {
		return g.stop()
	}
	if err := g.create(ctx); err != nil {
		return err
	}
	seed, err := provider.MetaData(planned, l.Plan.SSHAuthorizedKeys, l.Boot)
	if err != nil {
		return err
	}
	if g.read("seed/meta-data") != string(seed) { // the guest is new, has new keys, or must restart
		if err := g.stop(); err != nil {
			return err
		}
		if err := g.beginBoot(l.Boot); err != nil {
			return err
		}
		if err := writeFile(g.file("seed/meta-data"), seed); err != nil {
			return err
		}
	}
	if g.running() || provider.ReadAgentState(g.file("state")).PoweredOff {
		return nil
	}
	return g.start()
}

// create makes the guest's directory and chooses its port.
func (g guest) create(ctx context.Context) error {
	defer g.step("create")
	if err := os.MkdirAll(g.file("seed"), 0o755); err != nil || g.read("address") != "" { //nolint:gosec // the guest reads its seed as another user
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	return errors.Join(listener.Close(), writeFile(g.file("address"), []byte(listener.Addr().String())))
}

// beginBoot stores a new boot counter and discards the power-off status of an earlier boot.
func (g guest) beginBoot(boot int64) error {
	next := strconv.FormatInt(boot, 10)
	if g.read("boot") == next {
		return nil
	}
	if err := os.RemoveAll(g.file("state/end.json")); err != nil {
		return err
	}
	return writeFile(g.file("boot"), []byte(next))
}

func (g guest) start() error {
	defer g.step("start")
	held, err := lock(g.file("running"), syscall.LOCK_EX)
	if err != nil {
		return err
	}
	defer held.Close() //nolint:errcheck // the process keeps the lock
	if err := os.RemoveAll(g.file("pid")); err != nil {
		return err
	}
	// The new process writes its own ID to the pid file. If the controller wrote the file, a crash
	// just after the start would leave a process with an unknown ID.
	cmd := exec.Command("sh", "-c", `echo $$ > "$0"; exec "$@"`, //nolint:gosec,noctx // the guest outlives the call
		g.file("pid"), g.agent, "sandbox", "--dir", g.home, "--listen", g.read("address"))
	cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{held}, &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	go cmd.Wait() //nolint:errcheck // Observe reports the exit
	return nil
}

// stop shuts the guest down. If the guest still runs after ten seconds, stop kills it.
func (g guest) stop() error {
	defer g.step("stop")
	for began, signal := time.Now(), syscall.SIGTERM; g.running(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			return fmt.Errorf("the guest in %s does not stop", g.home)
		} else if time.Since(began) > 10*time.Second {
			signal = syscall.SIGKILL
		}
		if pid, err := strconv.Atoi(g.read("pid")); err == nil {
			_ = syscall.Kill(pid, signal) // it may have exited
		}
	}
	return nil
}

func (g guest) remove() error {
	defer g.step("remove")
	if err := g.stop(); err != nil {
		return err
	}
	return os.RemoveAll(g.home)
}

func (g guest) observe(ctx context.Context, l *provider.Ledger, planned *provider.PlannedGuest) (out provider.Guest) {
	out.Name, out.Workload, out.Replica, out.Phase = planned.Name, planned.Workload, planned.Replica, v1alpha1.GuestStarting
	if address, err := netip.ParseAddrPort(g.read("address")); err == nil {
		out.Endpoints = []v1alpha1.GuestEndpoint{{Name: v1alpha1.EndpointSSH, Address: address.Addr().String(), Port: int32(address.Port())}}
	}
	running, agent := g.running(), provider.ReadAgentState(g.file("state"))
	if agent.HostKey != "" {
		out.SSHHostKeys = []string{agent.HostKey}
	}
	switch {
	case l.Plan.Power.Off() && !running:
		out.Phase, out.Reason = v1alpha1.GuestStopped, l.Plan.Power.Reason()
	case g.read("boot") != strconv.FormatInt(l.Boot, 10):
		out.Down = true
	case agent.PoweredOff:
		out.Phase, out.Reason = l.PoweredOff()
		out.ExitCode = agent.ExitCode
	case !running:
		out.Phase, out.Down = v1alpha1.GuestLost, true
	case agent.HostKey != "" && answersSSH(ctx, g.read("address")):
		out.Phase = v1alpha1.GuestRunning
	}
	return out
}

func answersSSH(ctx context.Context, address string) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer conn.Close() //nolint:errcheck // nothing was written
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	banner, _ := io.ReadAll(io.LimitReader(conn, 4))
	return string(banner) == "SSH-"
}
