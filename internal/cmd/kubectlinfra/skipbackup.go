package kubectlinfra

import (
	"context"
	"errors"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
)

// markBackups is provision.SkipFinalBackups or provision.SkipStopBackups.
type markBackups func(context.Context, *client.Client, *client.Deployment, []string) (undo func() error, _ error)

// backupSkipper implements --skip-backup. Its zero value does nothing.
type backupSkipper struct {
	contracts *client.Client
	mark      markBackups
	undos     []func() error
}

func (f *factory) backupSkipper(c *client.Client, enabled bool) (s *backupSkipper, err error) {
	s = &backupSkipper{mark: provision.SkipFinalBackups}
	if enabled {
		s.contracts, err = f.contracts(c)
	}
	return s, err
}

// skip marks the guests of contracts that are about to end or to stop.
func (s *backupSkipper) skip(ctx context.Context, d *client.Deployment, contracts []string) error {
	if s.contracts == nil {
		return nil
	}
	undo, err := s.mark(ctx, s.contracts, d, contracts)
	if err == nil {
		s.undos = append(s.undos, undo)
	}
	return err
}

// undo removes the marks after a failed command, so that a later release takes its final backup. It
// returns the command's error, together with any error of its own.
func (s *backupSkipper) undo(cause error) error {
	for _, undo := range s.undos {
		if err := undo(); err != nil {
			cause = errors.Join(cause, err)
		}
	}
	return cause
}
