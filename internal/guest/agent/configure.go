//go:build linux

package agent

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/authorized"
	"socialweb.computer/infra-apiserver/internal/guest/cloudinit"
	"socialweb.computer/infra-apiserver/internal/guest/logfile"
	"socialweb.computer/infra-apiserver/internal/guest/prepare"
	"socialweb.computer/infra-apiserver/internal/guest/redact"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

var errBusy = errors.New("user data for another instanceId is still running")

// noCloudID is the default instance ID for a seed that does not specify one.
const noCloudID = "nocloud"

// resume continues the stored instance after a restart. If there is no instance yet, it applies the
// provider's seed.
func (a *Agent) resume(ctx context.Context) error {
	i, err := currentInstance(a.State)
	if err != nil {
		return err
	}
	if i != nil {
		a.restoreHostname()
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.begin(ctx, i)
	}
	if len(a.Seed.userData) == 0 {
		a.setHostname(a.Seed.Hostname)
		return nil
	}
	if a.Seed.InstanceID == "" {
		a.Seed.InstanceID = noCloudID
	}
	_, err = a.configure(ctx, guest.Configuration{InstanceID: a.Seed.InstanceID, Hostname: a.Seed.Hostname, UserData: string(a.Seed.userData)})
	return err
}

// validate rejects a configuration that cannot be stored, because its instance ID is missing or a
// secret name is invalid.
func validate(c *guest.Configuration) error {
	if c.InstanceID == "" {
		return errors.New("instanceId is missing")
	}
	return validateSecrets(c.Secrets)
}

// configure applies c, unless a configuration with the same instance ID has already been applied.
func (a *Agent) configure(ctx context.Context, c guest.Configuration) (guest.Status, error) {
	if err := validate(&c); err != nil {
		return guest.Status{}, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.instance != nil {
		if a.instance.configuration.InstanceID == c.InstanceID {
			return a.instance.Status, nil
		}
		if !a.instance.Status.Finished() {
			return guest.Status{}, errBusy
		}
	}
	if old, err := loadInstance(instanceDir(a.State, c.InstanceID)); err == nil && old.Status.Finished() {
		return old.Status, nil // this instance finished before the current one
	}
	now := time.Now().UTC()
	status := guest.Status{InstanceID: c.InstanceID, Phase: guest.Running, StartedAt: &now}
	if c.UserData == "" && !prepare.Pending() { // with nothing to run, the configuration is finished immediately
		status.Phase, status.FinishedAt = guest.Done, &now
	}
	if !userdata.ValidHostname(c.Hostname) {
		c.Hostname, status.Unsupported = "", []string{"hostname"}
	}
	for n, key := range c.SSHAuthorizedKeys {
		if _, problems := authorized.Parse(strings.TrimSpace(key)); len(problems) > 0 {
			status.Unsupported = append(status.Unsupported, fmt.Sprintf("sshAuthorizedKeys[%d]", n))
		}
	}
	i, err := newInstance(a.State, c, record{Status: status, Version: currentVersion, CloudInit: a.System && cloudinit.Installed()})
	if err != nil {
		return guest.Status{}, err
	}
	a.setHostname(c.Hostname)
	if err := a.begin(ctx, i); err != nil {
		return guest.Status{}, err
	}
	return i.Status, nil
}

// begin makes the given instance the current one, and starts the remaining steps of its user data.
// The caller holds the lock.
func (a *Agent) begin(ctx context.Context, i *instance) error {
	output, err := logfile.Open(filepath.Join(i.dir, "log"))
	if err != nil {
		return err
	}
	if err := writeSecrets(i.configuration.Secrets, i.SecretAccess, func() {}); err != nil {
		return err
	}
	a.watchSecretAccess()
	restarted, err := i.restarted()
	if err != nil { // a guest with a full disk must still accept logins
		a.log.Error(err, "Failed to record the start")
	}
	redacted := redact.NewWriter(output, i.configuration.Secrets)
	a.instance, a.output, a.redacted = i, output, redacted
	a.notifyChange()
	if a.running != nil {
		a.running(context.Canceled) // the previous instance's bootcmd may still be running
	}
	if i.CloudInit && i.Status.Finished() {
		a.releaseCloudInitStatus() // the agent may have been killed before it did so
	}
	if i.Status.Finished() && !restarted {
		return nil
	}
	if i.CloudInit && !i.Status.Finished() {
		if err := cloudinit.HoldStatus(); err != nil {
			a.log.Error(err, "Failed to make cloud-init status wait for the user data")
		}
	}
	ctx, a.running = context.WithCancelCause(ctx)
	a.setups.Go(func() { a.setUp(ctx, i, redacted, restarted) })
	return nil
}

// notifyChange wakes the goroutines that wait for the instance to change. The caller holds the
// lock.
func (a *Agent) notifyChange() {
	close(a.changed)
	a.changed = make(chan struct{})
}
