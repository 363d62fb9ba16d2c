package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc/test/bufconn"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apiserver/pkg/server/egressselector"

	"socialweb.computer/infra-apiserver/internal/server/preflight"
	"socialweb.computer/infra-apiserver/internal/server/startup"
	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

const (
	// pipe is how many bytes wait between the stock storage and the store.
	pipe = 1 << 20
	// usageTimeout is for a scrape, which has ten seconds as a rule.
	usageTimeout = time.Second
)

// database is the store in PostgreSQL, and etcd's API on it for this process alone: nobody else
// has a way to it.
type database struct {
	*pgetcd.Server
	listener *bufconn.Listener
	stop     func()
	uncount  func()
}

// openDatabase where --database names one and it isn't open.
func (o *Options) openDatabase(ctx context.Context) error {
	if o.Database == "" || o.database != nil {
		return nil
	}
	s, err := pgetcd.Start(ctx, pgetcd.Config{Database: o.Database})
	if err != nil {
		return err
	}
	d := &database{Server: s, listener: bufconn.Listen(pipe)}
	d.stop = s.Serve(d.listener)
	d.uncount = metrics.AddDatabase(d.usage)
	o.database = d
	t := &o.Recommended.Etcd.StorageConfig.Transport
	// A name for each: what the stock storage shares, it shares by the names of servers.
	t.ServerList = []string{fmt.Sprintf("http://%s.database", s.Name())}
	t.EgressLookup = func(egressselector.NetworkContext) (utilnet.DialFunc, error) {
		return func(ctx context.Context, _, _ string) (net.Conn, error) { return d.listener.DialContext(ctx) }, nil
	}
	o.Repos.Etcd = s.Client
	return nil
}

// usage is what a scrape is told.
func (d *database) usage() metrics.Database {
	ctx, cancel := context.WithTimeout(context.Background(), usageTimeout)
	defer cancel()
	u, err := d.Usage(ctx)
	if err != nil {
		return metrics.Database{} // it is away, which other metrics tell
	}
	return metrics.Database(u)
}

// closeDatabase, after all clients are closed.
func (o *Options) closeDatabase() {
	if o.database != nil {
		o.database.close()
		o.database = nil
	}
}

// ending returns a context that ends with the database's use.
func (d *database) ending(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancel(ctx)
	if d != nil {
		go func() {
			select {
			case <-d.Failed():
				end()
			case <-ctx.Done():
			}
		}()
	}
	return ctx, end
}

// refusal is why the database can't be used; nil: it can, or there is none.
func (d *database) refusal() error {
	if d == nil {
		return nil
	}
	return d.UnusableReason()
}

func (d *database) close() {
	if d != nil {
		d.uncount()
		d.stop()
		d.Close()
	}
}

// needsOfDatabase returns nil once the database can be used.
func (o *Options) needsOfDatabase(ctx context.Context) error {
	err := o.openDatabase(ctx)
	if err == nil && o.database.UnusableReason() != nil {
		err = o.database.UnusableReason()
		o.closeDatabase()
	}
	if err == nil {
		return nil
	}
	for _, public := range []error{pgetcd.ErrLost, pgetcd.ErrFormat, pgetcd.ErrRights, pgetcd.ErrPooler} {
		if errors.Is(err, public) {
			return startup.PublicError(public.Error()).WithCause(err)
		}
	}
	if cause := pgetcd.Cause(err); cause != nil {
		return startup.PublicError(cause.Error()).WithCause(err)
	}
	return startup.PublicError("the database can't be reached").WithCause(err)
}

// checkDatabase wants an address, and nothing that contradicts it.
func (o *Options) checkDatabase() []error {
	e := o.Recommended.Etcd
	if o.Database == "" {
		if e != nil && len(e.StorageConfig.Transport.ServerList) == 0 {
			return []error{errors.New("no storage is configured: set --etcd-servers for etcd, or --database for PostgreSQL")}
		}
		return nil
	}
	var errs []error
	if _, err := pgetcd.Parse(o.Database); err != nil {
		errs = append(errs, fmt.Errorf("--database: %w", err))
	}
	if e == nil || o.database != nil {
		return errs
	}
	t := e.StorageConfig.Transport
	for _, f := range []flagValue{
		{"--etcd-servers", strings.Join(t.ServerList, ",")}, {"--etcd-servers-overrides", strings.Join(e.EtcdServersOverrides, ",")},
		{"--etcd-cafile", t.TrustedCAFile}, {"--etcd-certfile", t.CertFile}, {"--etcd-keyfile", t.KeyFile},
	} {
		if f.value != "" {
			errs = append(errs, fmt.Errorf("--database and %s %q are mutually exclusive: remove one", f.flag, withoutPassword(f.value)))
		}
	}
	return errs
}

// findings of a look at the database.
func (o *Options) findings(ctx context.Context) []preflight.Finding {
	if o.Database == "" {
		return nil
	}
	if err := pgetcd.Check(ctx, pgetcd.Config{Database: o.Database}); err != nil {
		return []preflight.Finding{{Fault: fmt.Sprintf("the database can't be used: %v", err), Remedy: "correct the problem with psql " +
			"as a privileged role, or use a different --database"}}
	}
	return nil
}
