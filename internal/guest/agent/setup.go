//go:build linux

package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/cloudinit"
	"socialweb.computer/infra-apiserver/internal/guest/prepare"
	"socialweb.computer/infra-apiserver/internal/guest/redact"
	"socialweb.computer/infra-apiserver/internal/guest/setup"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// setUp runs the remaining steps of the instance's user data. It records the result in the status,
// unless a stop or a reboot interrupts the user data.
func (a *Agent) setUp(ctx context.Context, i *instance, log *redact.Writer, restarted bool) {
	if !awaitNormalMode(ctx) {
		return
	}
	s := a.newSetup(i, log)
	a.mu.Lock()
	journal, finished := i.Journal, i.Status.Finished()
	a.mu.Unlock()
	parse := userdata.Parse
	if i.CloudInit {
		parse, s.CloudInit = userdata.ParseForCloudInit, &cloudinit.Instance{Dir: i.dir, PublicKeys: a.rootKeys()}
	}
	plan, err := parse([]byte(i.configuration.UserData))
	if err == nil && plan.QueriesCloudInit {
		a.releaseCloudInitStatus()
	}
	if !finished {
		err = errors.Join(err, prepare.Start(ctx, s))
	}
	if err == nil && restarted {
		s.Restart(ctx, plan, &journal)
	}
	switch {
	case finished:
	case err != nil:
		s.Report(err)
	case i.configuration.UserData != "":
		if len(journal.Finished) == 0 && journal.Running == "" {
			a.reportUnsupported(i, plan.Unsupported, log)
		}
		err = s.Do(ctx, plan, &journal)
	}
	if err := log.Flush(); err != nil {
		a.log.Error(err, "User data log is incomplete")
	}
	if cause := context.Cause(ctx); finished || cause != nil && !errors.Is(cause, errPowerOff) {
		return
	}
	a.finish(i, err)
}

func (a *Agent) newSetup(i *instance, log io.Writer) *setup.Setup {
	return &setup.Setup{
		Processes: a.processes, Log: log, Env: setup.Environment(), Dir: i.dir, InstanceID: i.configuration.InstanceID, Booted: a.booted.Load(),
		End: func(p *userdata.Power) {
			how := PoweredOff
			if p.Reboot {
				how = Rebooted
			}
			a.scheduleShutdown(how, p.DelayMinutes)
		},
		Save: func(j setup.Journal) error {
			a.peers.Repair() // the last step may have replaced /etc/hosts
			a.mu.Lock()
			defer a.mu.Unlock()
			i.Journal = j
			return i.save()
		},
	}
}

// reportUnsupported names the skipped parts of the configuration in the status and in the log.
func (a *Agent) reportUnsupported(i *instance, keys []string, log io.Writer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	i.Status.Unsupported = append(i.Status.Unsupported, keys...)
	if all := i.Status.Unsupported; len(all) > 0 {
		fmt.Fprintf(log, "infra-guest: ignored unsupported user data: %s\n", printable.Line(strings.Join(all, ", ")))
	}
}

// finish sets the final status from the journal. If err is not nil, the status reports err instead.
func (a *Agent) finish(i *instance, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now().UTC()
	i.Status.Phase, i.Status.FinishedAt = guest.Done, &now
	switch {
	case err != nil:
		i.Status.Phase, i.Status.Message = guest.Failed, err.Error()
	case i.Journal.Failure != "":
		i.Status.Phase, i.Status.Message = guest.Failed, i.Journal.Failure
	}
	if err == nil && !i.Journal.Interrupted && i.configuration.UserData != "" {
		i.Status.ExitCode = &i.Journal.ExitCode
	}
	if err := i.save(); err != nil {
		a.log.Error(err, "Failed to store the result")
	}
	if err := a.removeCopiedKeys(); err != nil {
		a.log.Error(err, "Failed to remove SSH keys from the users' files")
	}
	if i.CloudInit {
		if err := cloudinit.RecordResult(i.Status.Phase == guest.Failed); err != nil {
			a.log.Error(err, "Failed to add the result to cloud-init's status")
		}
		a.releaseCloudInitStatus()
	}
	a.notifyChange()
}

func (a *Agent) releaseCloudInitStatus() {
	if err := cloudinit.ReleaseStatus(); err != nil {
		a.log.Error(err, "Failed to release cloud-init's status, so cloud-init status --wait does not return until the next boot")
	}
}

// setHostname sets the guest's hostname. A guest that is not permitted to set a hostname keeps the
// hostname of its host.
func (a *Agent) setHostname(hostname string) {
	if hostname == "" {
		return
	}
	short, _, qualified := strings.Cut(hostname, ".")
	if !qualified {
		hostname = ""
	}
	if err := setup.SetHostname(short, hostname); err != nil {
		a.log.Info("Failed to set the hostname", "err", err)
	}
}

// restoreHostname restores the hostname that the guest had before it restarted.
func (a *Agent) restoreHostname() {
	name, err := os.ReadFile("/etc/hostname")
	if err == nil {
		err = setup.KeepHostname(strings.TrimSpace(string(name)))
	}
	if err != nil {
		a.log.Info("Failed to set the hostname", "err", err)
	}
}
