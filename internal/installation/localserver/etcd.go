package localserver

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"k8s.io/klog/v2"
)

// maxSocketPath is the longest socket path that fits into sockaddr_un on every supported system,
// including the suffixes that etcd adds.
const maxSocketPath = 90

// maxTempDir is the length of the longest temporary directory in which Linux accepts the sockets' paths.
const maxTempDir = 107 - len("/infra-etcd-4294967295/client.sock")

// urlListSyntax contains the characters that etcd misreads in the URL of a socket.
const urlListSyntax = `,;&+%#?"`

// Etcd is a running single-member etcd. It listens only on Unix sockets, so that only the current
// user can reach it.
type Etcd struct {
	server *embed.Etcd
	// socketDir is the directory of the sockets if they are outside the data directory. Close
	// removes that directory.
	socketDir string
	endpoint  string

	// These fields belong to etcdspace.go.
	usualQuota, quota int64
	live              atomic.Int64
	stop              context.CancelFunc
	running           sync.WaitGroup
}

// StartEtcd starts an etcd with its data under dir, and waits until the etcd is ready. The caller
// must close the result.
func StartEtcd(ctx context.Context, dir string) (*Etcd, error) {
	return startEtcd(ctx, dir, defaultQuota)
}

func startEtcd(ctx context.Context, dir string, quota int64) (*Etcd, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("etcd: %w", err)
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("etcd: %w", err)
	}
	if err := checkStore(dir); err != nil {
		return nil, explainStoreError(dir, fmt.Errorf("%w: %w", errCheckFailed, err))
	}
	e := &Etcd{usualQuota: quota, quota: quotaFor(dir, quota)}
	sockets := dir
	if len(filepath.Join(dir, "client.sock")) > maxSocketPath || strings.ContainsAny(dir, urlListSyntax) {
		if temp := os.TempDir(); len(temp) > maxTempDir || strings.ContainsAny(temp, urlListSyntax) {
			return nil, fmt.Errorf("etcd cannot listen in %s or in %s: set TMPDIR to a path of at most %d bytes without the characters %s", dir, temp, maxTempDir, urlListSyntax)
		}
		if sockets, err = os.MkdirTemp("", "infra-etcd-"); err != nil {
			return nil, fmt.Errorf("etcd: %w", err)
		}
		e.socketDir = sockets
	}
	client := url.URL{Scheme: "unix", Path: filepath.Join(sockets, "client.sock")}
	peer := url.URL{Scheme: "unix", Path: filepath.Join(sockets, "peer.sock")}
	e.endpoint = "unix://" + client.Path // etcd's client does not decode an escaped character, such as a space.

	config := etcdConfig(dir, client, peer)
	config.QuotaBackendBytes = e.quota
	config.ZapLoggerBuilder = embed.NewZapLoggerBuilder(newEtcdLogger(dir))
	if e.server, err = embed.StartEtcd(config); err != nil {
		return nil, errors.Join(explainStoreError(dir, err), e.Close())
	}
	select {
	case <-e.server.Server.ReadyNotify():
		e.keepSpace(ctx)
		return e, nil
	case err = <-e.server.Err():
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	return nil, errors.Join(fmt.Errorf("etcd did not start: %w", err), e.Close())
}

func etcdConfig(dir string, client, peer url.URL) *embed.Config {
	cfg := embed.NewConfig()
	cfg.Name = "dev"
	cfg.Dir = filepath.Join(dir, "data")
	cfg.ListenClientUrls = []url.URL{client}
	cfg.AdvertiseClientUrls = []url.URL{client}
	cfg.ListenPeerUrls = []url.URL{peer}
	cfg.AdvertisePeerUrls = []url.URL{peer}
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	// The only member needs no heartbeats, but each tick wakes an idle server, and a start waits for up
	// to one election timeout, which must be at least five ticks.
	cfg.TickMs, cfg.ElectionMs = 50, 250
	// etcd keeps old writes in memory for other members, of which there are none. A start loads the writes since the last snapshot.
	cfg.SnapshotCatchUpEntries, cfg.SnapshotCount = 1, 100
	// If a resource has no writes, its watch bookmarks advance only when etcd sends a progress
	// notification.
	cfg.WatchProgressNotifyInterval = 5 * time.Second
	return cfg
}

// Endpoint returns the address for --etcd-servers, such as unix:///…/client.sock. It returns "" if
// e is nil.
func (e *Etcd) Endpoint() string {
	if e == nil {
		return ""
	}
	return e.endpoint
}

// Client returns an in-process client. The caller must close it before closing the server.
func (e *Etcd) Client() *clientv3.Client { return v3client.New(e.server.Server) }

// Close stops the server and waits until it has stopped. It may be called more than once.
func (e *Etcd) Close() error {
	if e == nil {
		return nil
	}
	if e.stop != nil {
		e.stop()
		e.running.Wait()
	}
	if e.server != nil {
		e.server.Close()
		e.server = nil
	}
	if e.socketDir == "" {
		return nil
	}
	dir := e.socketDir
	e.socketDir = ""
	if err := os.RemoveAll(dir); err != nil {
		klog.Background().Error(err, "Failed to remove the etcd sockets", "dir", dir)
		return fmt.Errorf("etcd: %w", err)
	}
	return nil
}
