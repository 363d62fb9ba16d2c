package machinehost

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

const (
	// publishInterval is how often the deny list is compared with the host's public address.
	publishInterval = time.Second
	// resolveInterval is how often the advertised name is resolved. resolveRetry is the delay after
	// a failure.
	resolveInterval, resolveRetry = time.Minute, 5 * time.Second
)

// denyList maintains the file from which all machines read their denied destinations.
type denyList struct {
	dir        string
	advertised string
	public     func() netip.Addr // may be nil
	lookup     func(ctx context.Context, network, host string) ([]netip.Addr, error)

	mu     sync.Mutex
	denied machine.Denied
}

// newDenyList returns a deny list. The list initially contains the addresses that the provider
// saved during its previous run. They are needed because the network may still be down, which
// prevents the discovery of the current addresses.
func newDenyList(dir string, c *Config) *denyList {
	l := &denyList{dir: dir, advertised: c.Advertised, public: c.PublicAddress, lookup: net.DefaultResolver.LookupNetIP}
	var previous machine.Denied
	if data, err := os.ReadFile(l.path()); err == nil && json.Unmarshal(data, &previous) == nil {
		if l.advertised != "" {
			l.denied.Advertised = previous.Advertised
		}
		if l.public != nil {
			l.denied.Public = previous.Public
		}
	}
	if address, err := netip.ParseAddr(l.advertised); err == nil {
		l.denied.Advertised, l.advertised = []netip.Addr{address.Unmap()}, ""
	}
	l.denied.Networks, l.denied.SharedPorts, l.denied.GatewayPorts = c.Deny, c.SharedPorts, c.GatewayPorts
	return l
}

func (l *denyList) path() string { return filepath.Join(l.dir, machine.DeniedFile) }

// publish writes the file unless it is up to date.
func (l *denyList) publish() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.public != nil {
		if address := l.public(); address.IsValid() {
			l.denied.Public = address
		}
	}
	data, err := json.Marshal(&l.denied)
	if err != nil {
		return err
	}
	if written, err := os.ReadFile(l.path()); err == nil && bytes.Equal(data, written) {
		return nil
	}
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return err
	}
	if err := atomicfile.Write(l.path(), data, 0o644); err != nil {
		return err
	}
	return os.Chmod(l.path(), 0o644) //nolint:gosec // the machines' users must read it, whatever the umask is
}

// resolve updates the advertised addresses. After an error, the previous ones stay denied.
func (l *denyList) resolve(ctx context.Context) error {
	addresses, err := l.lookup(ctx, "ip4", l.advertised)
	if err != nil {
		return err
	}
	for i := range addresses {
		addresses[i] = addresses[i].Unmap()
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.denied.Advertised = addresses
	return nil
}

// run updates the list when the host's addresses change, until ctx is canceled.
func (l *denyList) run(ctx context.Context) {
	log := klog.FromContext(ctx)
	var resolving sync.WaitGroup
	defer resolving.Wait()
	resolving.Go(func() {
		for l.advertised != "" && ctx.Err() == nil {
			pause := resolveInterval
			if err := l.resolve(ctx); err != nil {
				log.V(1).Info("Failed to resolve the advertised address", "address", l.advertised, "err", err)
				pause = resolveRetry
			}
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
		}
	})
	failing := false
	wait.Until(func() {
		err := l.publish()
		if err != nil && !failing {
			log.Error(err, "Failed to update the addresses that guests must not reach, and will keep trying")
		}
		failing = err != nil
	}, publishInterval, ctx.Done())
}
