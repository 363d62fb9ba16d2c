//go:build linux

package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/prepare"
)

// RepeatUserData makes the guest's next start apply the configuration from its first step. The log continues.
//
// The running agent, which can be from an earlier release, still writes the record of its instance. The
// repetition therefore gets a directory of its own, which also makes it a new instance for cloud-init.
func RepeatUserData(state string) error {
	last, err := currentInstance(state)
	if err != nil || last == nil {
		return err
	}
	name := last.configuration.InstanceID + "/" + startID()
	if last.dir == instanceDir(state, name) {
		return nil
	}
	if err := prepare.Repeat(); err != nil {
		return err
	}
	status := guest.Status{InstanceID: last.configuration.InstanceID, Phase: guest.Running, StartedAt: new(time.Now().UTC())}
	next, err := newInstance(state, name, last.configuration,
		record{Status: status, Version: last.Version, CloudInit: last.CloudInit, SecretAccess: last.SecretAccess})
	if err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(last.dir, "log"), filepath.Join(next.dir, "log")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.RemoveAll(last.dir) // its copy of the Secrets would outlast their removal
}
