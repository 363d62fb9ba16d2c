// Package installation runs the store, the API server and the controllers in one process. The commands dev and
// standalone are built on it. The server listens only on loopback, and connects only to public addresses unless the
// caller allows others.
//
// Call [Open], [Installation.StartStore] and [Installation.Serve] in this order, and then [Installation.Close].
// The data directory contains:
//
//	lock              held while a process uses the directory
//	etcd/             the API server's database
//	uses-database     exists if PostgreSQL has replaced etcd
//	pki/              the certificate authority and its certificates
//	credentials/      the credentials of each AtprotoRepo
//	secrets/          the Secrets that guests receive
//	backups/          the backups of guests' data, unless Config.BackupDir is set
//	admin.kubeconfig  a client certificate for system:masters
//	server.log        the dev command's log
package installation

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/installation/localserver"
	"socialweb.computer/infra-apiserver/internal/installation/secretfiles"
	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// DefaultPort is the API server's default port.
const DefaultPort = 7443

// Config describes where an installation keeps its data and listens.
type Config struct {
	// DataDir contains all persistent data. It is created if it does not exist.
	DataDir string
	// BackupDir is an existing directory for the backups of guests' data. If it is empty, the
	// installation creates and uses DefaultBackupDir.
	BackupDir string
	// Database is the address of a PostgreSQL database that replaces the embedded etcd, or empty.
	Database string
	// Port is the API server's port on 127.0.0.1. Zero selects a free port.
	Port int
	// PortSetting names the flag or key that sets Port, for error messages.
	PortSetting string
	// Steps prints the progress of the start.
	Steps *Steps
}

// Installation holds the data directory, the port and the store.
type Installation struct {
	config   Config
	lock     *Lock
	listener net.Listener
	etcd     *localserver.Etcd // nil with a database
	secrets  *secretfiles.Store
}

// Open locks the data directory and opens the port. A port conflict is the most likely problem, so
// Open reports it before any slow step starts. Open returns ErrLocked if another process uses the
// directory.
func Open(ctx context.Context, c Config) (*Installation, error) {
	if err := CheckDataDir(c.DataDir); err != nil {
		return nil, err
	}
	lock, err := AcquireLock(c.DataDir)
	if err != nil {
		return nil, err
	}
	listener, err := Listen(ctx, c.Port, c.PortSetting)
	if err != nil {
		return nil, errors.Join(err, lock.Release())
	}
	return &Installation{config: c, lock: lock, listener: listener}, nil
}

// StartStore starts etcd, or checks the database that replaces it.
func (in *Installation) StartStore(ctx context.Context) error {
	c := in.config
	if c.Database != "" {
		return c.Steps.Do(ctx, "database", func(ctx context.Context) (string, error) {
			err := pgetcd.Check(ctx, pgetcd.Config{Database: c.Database})
			if err == nil {
				_ = atomicfile.WritePrivate(filepath.Join(c.DataDir, DatabaseMarker), nil) // a full disk must not prevent the start
			}
			return pgetcd.Location(c.Database), err
		})
	}
	if err := CheckEtcdIsCurrent(c.DataDir); err != nil {
		return err
	}
	return c.Steps.Do(ctx, "etcd", func(ctx context.Context) (endpoint string, err error) {
		in.etcd, err = localserver.StartEtcd(ctx, filepath.Join(c.DataDir, "etcd"))
		return in.etcd.Endpoint(), err
	})
}

// DatabaseMarker is the file that marks a data directory whose store is in PostgreSQL.
const DatabaseMarker = "uses-database"

// CheckEtcdIsCurrent returns an error if a database has replaced the etcd of a data directory.
func CheckEtcdIsCurrent(dataDir string) error {
	marker := filepath.Join(dataDir, DatabaseMarker)
	if _, err := os.Stat(marker); err == nil {
		return fmt.Errorf("the data directory %q was last used with PostgreSQL, so its etcd data is outdated or missing: "+
			"set --database (standalone: database), or delete %s to use etcd anyway", dataDir, marker)
	}
	return nil
}

// Close stops the store and releases the data directory.
func (in *Installation) Close() error {
	_ = in.listener.Close() // the server has usually closed it
	return errors.Join(in.etcd.Close(), in.lock.Release())
}
