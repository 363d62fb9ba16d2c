//go:build linux

package prepare

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/cloudinit"
	"socialweb.computer/infra-apiserver/internal/guest/freeze"
	"socialweb.computer/infra-apiserver/internal/guest/logfile"
	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/redact"
	"socialweb.computer/infra-apiserver/internal/guest/setup"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

const (
	// termTime is how long the script's processes have to exit after SIGTERM, and then after SIGKILL.
	termTime = 10 * time.Second
	// shutdownTime lets a shutdown that has ended the script also end this process.
	shutdownTime = time.Second
	maxLastLine  = 200
)

// Run runs the script, stops what it has started, and records the result. It records nothing if the
// guest shuts down meanwhile, so that the next call of Begin runs the script again.
func Run(ctx context.Context, processes *process.Table) error {
	if name, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", lockDescriptor)); !sameFile(name, lockFile) {
		return errors.New("only `infra-guest data` can start a preparation")
	}
	syscall.CloseOnExec(lockDescriptor)
	r, err := readRecord()
	if err != nil {
		return err
	}
	log, err := logfile.Open(LogDir)
	if err != nil {
		return err
	}
	defer log.Close() //nolint:errcheck // writes are not buffered
	secrets, err := exposeSecrets()
	if err != nil {
		return err
	}
	redacted := redact.NewWriter(log, secrets)
	s := &setup.Setup{Processes: processes, Log: redacted, Env: setup.Environment(), Dir: guest.PrepareDir}
	if secrets != nil {
		s.Env = append(s.Env, guest.SecretsVariable+"="+secretsDir)
	}
	if shuttingDown(ctx, s) {
		return nil
	}
	if err = r.run(ctx, s, redacted.Flush); err != nil {
		time.Sleep(shutdownTime)
	}
	if shuttingDown(ctx, s) {
		return nil
	}
	r.State = guest.Prepared
	if err != nil {
		s.Report(err)
		r.fail(err)
	}
	flushDisk()
	return errors.Join(redacted.Flush(), removeSecrets(), r.save())
}

func sameFile(a, b string) bool {
	first, _ := os.Stat(a) // a missing file equals no other
	second, _ := os.Stat(b)
	return os.SameFile(first, second)
}

// flushDisk makes the installed files as durable as the record of their installation.
func flushDisk() {
	if dir, err := os.Open(guest.PrepareDir); err == nil {
		_ = unix.Syncfs(int(dir.Fd())) // saving the record reports a broken disk
		_ = dir.Close()
	}
}

func (r *record) run(ctx context.Context, s *setup.Setup, flushLog func() error) error {
	// Daemons remain descendants of this process, even if they fork twice.
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("the guest's kernel cannot track the processes of data.prepare: %w", err)
	}
	before, err := r.unitsAfterBoot(ctx, s)
	if err != nil {
		return err
	}
	if r.Runs++; r.Runs == 1 {
		r.Image = before
	} else {
		fmt.Fprintln(s.Log, "infra-guest: data.prepare was interrupted, and runs again")
	}
	if err := errors.Join(r.save(), os.WriteFile(spareFile, make([]byte, spareSize), 0o600)); err != nil {
		return err
	}
	failure := errors.Join(runScript(ctx, s, r.Script, flushLog), os.RemoveAll(spareFile), endDescendants(s.Processes))
	if before != nil {
		r.Units, err = holdUnits(ctx, s, r.Image, before)
	}
	return errors.Join(failure, err)
}

// unitsAfterBoot waits until the image has started its own units. It returns nil without systemd.
func (r *record) unitsAfterBoot(ctx context.Context, s *setup.Setup) (*units, error) {
	command := cloudinit.AwaitBootCommand()
	if command == nil {
		return nil, nil
	}
	if err := s.Run(ctx, "waiting for the boot", command...); err != nil {
		return nil, err
	}
	if r.Runs > 0 { // the interrupted run may have held some units
		if err := releaseUnits(ctx, s); err != nil {
			return nil, err
		}
	}
	return readUnits(ctx, s.Processes.Capture)
}

func runScript(ctx context.Context, s *setup.Setup, script []byte, flushLog func() error) error {
	plan, err := userdata.Parse(script)
	if err != nil || len(plan.Scripts) != 1 || plan.Scripts[0].Commands != nil {
		return errors.New("data.prepare is not a script: start it with a line such as #!/bin/sh")
	}
	start, _ := logfile.Read(LogDir, io.Discard, 0) // the output only adds detail to an error
	if err = s.RunScript(ctx, "data.prepare", userdata.Script{Name: "prepare", Content: plan.Scripts[0].Content}); err == nil {
		return nil
	}
	var output bytes.Buffer
	_ = flushLog()
	_, _ = logfile.Read(LogDir, &output, start)
	text := bytes.TrimSpace(output.Bytes())
	if len(text) == 0 {
		return err
	}
	return fmt.Errorf("%w: %s", err, printable.Truncate(string(text[bytes.LastIndexAny(text, "\r\n")+1:]), maxLastLine))
}

// endDescendants ends the processes that the script has left running.
func endDescendants(processes *process.Table) error {
	signal, wait := syscall.SIGTERM, termTime
	for deadline := time.Now().Add(2 * termTime); ; signal, wait = syscall.SIGKILL, pollInterval {
		pids, err := freeze.Descendants()
		if err != nil {
			return err
		}
		for _, pid := range pids {
			_ = syscall.Kill(pid, signal) // the process may have exited
		}
		select {
		case <-processes.Empty():
			return nil
		case <-time.After(wait):
		}
		if signal == syscall.SIGKILL && time.Now().After(deadline) {
			return fmt.Errorf("the processes %v of data.prepare did not end", pids)
		}
	}
}
