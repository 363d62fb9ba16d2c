//go:build linux

package agent

import (
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/account"
	"socialweb.computer/infra-apiserver/internal/guest/freeze"
)

var (
	errOutdated     = errors.New("the guest's settings have changed since the update was made")
	errUnconfigured = errors.New("the guest has no configuration to update")
	errFenced       = errors.New("the guest is fenced")
)

// storedSettings returns the keys and Secrets with which a guest would restart.
func storedSettings(state string) (guest.Settings, error) {
	i, err := currentInstance(state)
	if err != nil || i == nil {
		return guest.Settings{}, err
	}
	c := &i.configuration
	return guest.Settings{Keys: guest.Keys{Lines: c.SSHAuthorizedKeys, ApprovedAt: c.KeysApprovedAt}, SecretsDigest: guest.DigestSecrets(c.Secrets)}, nil
}

// update applies an update, which may be nil, and returns the settings. Each change takes effect before it
// is stored. A full disk therefore cannot delay a removal, and the requester repeats the update.
func (a *Agent) update(u *guest.Update) (guest.Settings, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if u != nil {
		if u.Revision != a.revision {
			return guest.Settings{}, errOutdated
		}
		a.revision = rand.Text()
		if err := errors.Join(a.updateKeys(u.Keys), a.updateSecrets(u.Secrets), a.updateTable(u.Table)); err != nil {
			return guest.Settings{}, err
		}
	}
	s, err := storedSettings(a.State)
	s.Revision, s.Failures = a.revision, a.peers.Failures()
	if a.instance != nil {
		s.SecretHook = a.instance.SecretHook
	}
	return s, err
}

func (a *Agent) updateKeys(keys *guest.Keys) error {
	if keys == nil {
		return nil
	}
	if a.instance == nil {
		return errUnconfigured
	}
	c := &a.instance.configuration
	a.removedKeys = append(a.removedKeys, c.SSHAuthorizedKeys...)
	a.removedKeys = slices.DeleteFunc(a.removedKeys, func(line string) bool { return slices.Contains(keys.Lines, line) })
	c.SSHAuthorizedKeys, c.KeysApprovedAt = keys.Lines, keys.ApprovedAt
	if err := a.removeCopiedKeys(); err != nil {
		return err
	}
	return a.instance.saveConfiguration()
}

// removeCopiedKeys removes the removed keys from the files to which cloud-init has copied them. It remembers
// them for as long as cloud-init may still run. The caller holds the lock.
func (a *Agent) removeCopiedKeys() error {
	if a.instance.CloudInit && len(a.removedKeys) > 0 {
		if err := account.RevokeEverywhere(a.removedKeys); err != nil {
			return err
		}
	}
	if a.instance.Status.Finished() {
		a.removedKeys = nil
	}
	return nil
}

func (a *Agent) updateSecrets(secrets map[string][]byte) error {
	switch {
	case secrets == nil:
		return nil
	case a.instance == nil:
		return errUnconfigured
	case freeze.Fenced():
		return errFenced
	}
	if err := validateSecrets(secrets); err != nil {
		return err
	}
	a.redacted.Add(secrets)
	if err := writeSecrets(secrets, a.instance.SecretAccess.current(secrets), a.oweSecretHook); err != nil {
		return err
	}
	a.watchSecretAccess()
	a.instance.configuration.Secrets = secrets
	return a.instance.saveConfiguration()
}

func (a *Agent) updateTable(table *guest.Table) error {
	if table == nil {
		return nil
	}
	for i, target := range table.Targets {
		// A machine reaches its host's loopback interface through its gateway.
		if port, ok := strings.CutPrefix(target.Endpoint, "127.0.0.1:"); ok && a.Machine {
			table.Targets[i].Endpoint = guest.Network.Gateway.String() + ":" + port
		}
	}
	if table.Resume && freeze.Fenced() {
		table.Resume = false
		return errors.Join(a.peers.Apply(*table), errFenced)
	}
	return a.peers.Apply(*table)
}

// suspend ends the connections of a guest that has been fenced.
func (a *Agent) suspend() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.revision = rand.Text()
	if err := a.peers.Suspend(); err != nil { // a guest with a broken disk must still move
		a.log.Error(err, "Failed to store the suspension of the guest's connections")
	}
}
