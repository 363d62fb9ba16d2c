package main

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

const ledgerFile = "ledger.json"

// path returns the path of a deployment's file. The path is derived from the Ref, so that a later
// call can find the files that a crashed call left behind.
func (s *sandboxes) path(r provider.Ref, name ...string) string {
	return filepath.Join(s.dir, r.Workspace, r.Identity, filepath.Join(name...))
}

// change locks a deployment's ledger, checks the fencing token, and then passes the ledger to the
// given function.
func (s *sandboxes) change(ctx context.Context, r provider.Ref, token int64, do func(*provider.Ledger) error) error {
	if err := errors.Join(ctx.Err(), os.MkdirAll(s.path(r), 0o700)); err != nil {
		return err
	}
	held, err := lock(s.path(r, "lock"), syscall.LOCK_EX)
	if err != nil {
		return err
	}
	defer held.Close() //nolint:errcheck // nothing was written
	s.step("lock")
	l, err := readLedger(s.path(r, ledgerFile))
	if err != nil {
		return err
	}
	if l == nil {
		l = &provider.Ledger{Ref: r}
	}
	if err := l.Admit(r, token); err != nil {
		return err
	}
	return do(l)
}

// readLedger returns nil if the ledger does not exist.
func readLedger(path string) (l *provider.Ledger, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &l)
	}
	return l, err
}

func (s *sandboxes) writeLedger(l *provider.Ledger) error {
	defer s.step("ledger")
	data, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return writeFile(s.path(l.Ref, ledgerFile), data)
}

// writeFile replaces a file atomically. A production provider also syncs the file and its directory.
func writeFile(path string, data []byte) error {
	if err := os.WriteFile(path+".new", data, 0o644); err != nil { //nolint:gosec // the guest reads its seed as another user
		return err
	}
	return os.Rename(path+".new", path)
}

// lock opens and locks a file. Closing the file releases the lock.
func lock(path string, how int) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), how); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
