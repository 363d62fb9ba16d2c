//go:build linux

package agent

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/logfile"
	"socialweb.computer/infra-apiserver/internal/guest/prepare"
	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/setup"
)

// StartPrepared stands in for a running agent that does not know data.prepare, just before that agent
// receives the configuration. It writes the Secrets and starts the prepared units. It then moves the
// script's output to where that agent continues the log.
func StartPrepared(ctx context.Context, processes *process.Table, state string, c *guest.Configuration) error {
	if err := validate(c); err != nil {
		return err
	}
	if prepare.Pending() {
		if _, err := os.Stat(guest.SecretsDir); err != nil { // the units of an earlier call may be reading them
			if err := writeSecrets(c.Secrets, nil, func() {}); err != nil {
				return err
			}
		}
		log, err := logfile.Open(prepare.LogDir)
		if err != nil {
			return err
		}
		err = prepare.Start(ctx, &setup.Setup{Processes: processes, Log: log, Env: setup.Environment()})
		if err := errors.Join(err, log.Close()); err != nil {
			return err
		}
	}
	dir := instanceDir(state, c.InstanceID)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := os.Rename(prepare.LogDir, filepath.Join(dir, "log")); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}
