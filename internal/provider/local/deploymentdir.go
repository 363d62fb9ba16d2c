package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// lockPause is between two attempts to lock a place that another process changes.
const lockPause = 20 * time.Millisecond

// deploymentDir of a deployment: the directory that has its guests.
type deploymentDir struct {
	dir  string
	step func(string)
}

// place of r. Its names become paths, so they are looked at here too.
func (p *Provider) place(r provider.Ref) (deploymentDir, error) {
	for _, name := range []string{r.Workspace, r.Identity} {
		if len(validation.IsDNS1123Label(name)) > 0 {
			return deploymentDir{}, fmt.Errorf("%q is not a DNS label", name)
		}
	}
	return deploymentDir{filepath.Join(p.config.Dir, "deployments", r.Workspace, r.Identity), p.step}, p.checkVolume()
}

func (at deploymentDir) guests() string { return filepath.Join(at.dir, "guests") }

// ledger of the deployment; nil: there is none.
func (at deploymentDir) ledger() (*provider.Ledger, error) {
	l := &provider.Ledger{}
	if ok, err := readJSON(filepath.Join(at.dir, "ledger.json"), l); !ok || err != nil {
		return nil, err
	}
	return l, nil
}

func (at deploymentDir) write(l *provider.Ledger) error {
	defer at.step("ledger")
	return writeJSON(filepath.Join(at.dir, "ledger.json"), l)
}

// admit an order: whoever comes with a lower token than was seen has lost the lease, and
// changes nothing. The caller holds the lock.
func (at deploymentDir) admit(r provider.Ref, token int64) (*provider.Ledger, error) {
	l, err := at.ledger()
	switch {
	case err != nil:
		return nil, err
	case l == nil:
		return &provider.Ledger{Ref: r, Token: token}, nil
	}
	err = l.Admit(r, token)
	return l, err
}

// lock the place against other controllers, in this process or another. It is made first.
func (at deploymentDir) lock(ctx context.Context) (unlock func(), err error) {
	if err := os.MkdirAll(at.guests(), 0o700); err != nil {
		return nil, err
	}
	return lockFile(ctx, filepath.Join(at.dir, "lock"))
}

// lockFile waits for an exclusive lock on a file, which it creates if necessary.
func lockFile(ctx context.Context, path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return func() { _ = f.Close() }, nil // nothing was written
		}
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return nil, errors.Join(fmt.Errorf("lock: %w", err), f.Close())
		}
		select {
		case <-ctx.Done():
			return nil, errors.Join(fmt.Errorf("lock: %w", context.Cause(ctx)), f.Close())
		case <-time.After(lockPause):
		}
	}
}
