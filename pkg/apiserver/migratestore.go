package apiserver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/apiserver/pkg/storage/storagebackend"

	"socialweb.computer/infra-apiserver/internal/storage/etcdstore"
	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
)

// migrationProbe is what an etcd that is there needs far less than.
const migrationProbe = 10 * time.Second

// StoreMigration makes the tables of a database, and takes what an etcd has there.
type StoreMigration struct {
	// Database is its address, as Options has it.
	Database string
	// Etcd is where that is. No servers: the tables are made, or brought up to date, and no more.
	Etcd storagebackend.TransportConfig
	// Prefix of the keys that are taken.
	Prefix string
}

// AddFlags binds the options to flags.
func (m *StoreMigration) AddFlags(fs *pflag.FlagSet) {
	fs.StringVar(&m.Database, "database", m.Database, "PostgreSQL address, in the same format as for serve. The role must be "+
		"allowed to create tables.")
	fs.StringSliceVar(&m.Etcd.ServerList, "etcd-servers", m.Etcd.ServerList, "The etcd servers to copy from, in the same "+
		"format as for serve. If empty, only the tables are created.")
	fs.StringVar(&m.Etcd.CertFile, "etcd-certfile", m.Etcd.CertFile, "Client certificate for etcd.")
	fs.StringVar(&m.Etcd.KeyFile, "etcd-keyfile", m.Etcd.KeyFile, "Private key for --etcd-certfile.")
	fs.StringVar(&m.Etcd.TrustedCAFile, "etcd-cafile", m.Etcd.TrustedCAFile, "CA bundle for verifying etcd's certificate.")
	fs.StringVar(&m.Prefix, "etcd-prefix", EtcdPrefix, "Prefix of the etcd keys to copy.")
}

// Validate tells everything that is wrong with the options.
func (m *StoreMigration) Validate() error {
	var errs []error
	if m.Database == "" {
		errs = append(errs, errors.New("--database is empty: specify a PostgreSQL address, such as postgres://infra@db.example.com/infra"))
	} else if _, err := pgetcd.Parse(m.Database); err != nil {
		errs = append(errs, fmt.Errorf("--database: %w", err))
	}
	e := m.Etcd
	errs = append(errs, checkEtcdServers(e.ServerList)...)
	errs = append(errs, checkPrefix("--etcd-prefix", m.Prefix)...)
	errs = append(errs, together(flagValue{"--etcd-certfile", e.CertFile}, flagValue{"--etcd-keyfile", e.KeyFile})...)
	errs = append(errs, checkFiles([]flagValue{{"--etcd-certfile", e.CertFile}, {"--etcd-keyfile", e.KeyFile}, {"--etcd-cafile", e.TrustedCAFile}})...)
	return utilerrors.NewAggregate(errs)
}

// Run returns how many keys were copied.
func (m *StoreMigration) Run(ctx context.Context) (keys int, err error) {
	if err := m.Validate(); err != nil {
		return 0, err
	}
	c := pgetcd.Config{Database: m.Database}
	if len(m.Etcd.ServerList) == 0 {
		return 0, pgetcd.Migrate(ctx, c)
	}
	etcd, err := etcdstore.NewClient(m.Etcd)
	if err != nil {
		return 0, err
	}
	defer etcd.Close() //nolint:errcheck // it was read from
	probe, cancel := context.WithTimeout(ctx, migrationProbe)
	defer cancel()
	if _, err := etcd.Get(probe, m.Prefix+"/health"); err != nil {
		return 0, fmt.Errorf("--etcd-servers %q: etcd is not responding: %w", withoutPassword(m.Etcd.ServerList[0]), err)
	}
	return pgetcd.Copy(ctx, etcd, m.Prefix+"/", c)
}
