package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/util/errorlog"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Config configures a Provider.
type Config struct {
	// Dir contains the guests and their state. It is created if it does not exist.
	Dir string
	// Agent is the path of infra-guest, which the Kind runs in each guest.
	Agent string
	// Address is the address at which guests listen and clients reach them. It defaults to 127.0.0.1.
	Address string
	// Ports is the range of host ports to allocate to guests, for example for SSH. The range
	// includes the first value and excludes the second. The default is 31000 through 32767, because
	// operating systems do not use those ports as ephemeral ports.
	Ports [2]int
	// ReservePort, if set, is called for each newly allocated port. By that time, [ClaimedPorts]
	// already lists the port. If ReservePort returns false, another port is chosen.
	ReservePort func(port int) bool
	// If StopGuestsOnExit is true, closing the provider stops the guests and deletes the pooled
	// guests. The next provider restarts the guests with the same disks, host keys and ports. If
	// StopGuestsOnExit is false, the guests keep running and the next provider takes them over.
	StopGuestsOnExit bool
	// ReserveFile, if it exists, is a file on the same volume that the owner can delete when the volume is full.
	ReserveFile string
	// Clock defaults to the real clock.
	Clock clock.PassiveClock
	// Step, if set, is called with the name of each change after the change is made. Tests use it to simulate
	// crashes.
	Step func(string)

	// shortage replaces the function of the same name in tests.
	shortage func(dir string) (int64, error)
	// space replaces freespace.Of in tests.
	space func(dir string) (freespace.Space, error)
}

// Provider runs guests as processes.
type Provider struct {
	config Config
	kind   Kind
	step   func(string)

	// populated is set once the directory has been seen to contain deployments.
	populated   atomic.Bool
	kept        keptCache
	failedCheck atomic.Pointer[failedCheck]
	failures    errorlog.Log
	// lowOnDisk is true while DiskWarning reports a problem.
	lowOnDisk atomic.Bool

	ctx  context.Context // controls the lifetime of the watches
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	closed  bool
	refill  refillDelay
	checked bool                 // true once Kind.Check has succeeded
	watches map[string]*watch    // keyed by guest directory
	changed map[int]func(string) // callbacks that receive a deployment's directory
	next    int
}

var _ provider.Provider = (*Provider)(nil)

// errClosed is returned instead of starting new work after Close.
var errClosed = errors.New("the provider is closed")

// New creates a Provider that runs guests of the given Kind. The Provider starts or monitors a
// guest only after a controller has made a call for that guest.
func New(k Kind, c Config) (*Provider, error) {
	if c.Dir == "" {
		return nil, errors.New("the provider requires a directory")
	}
	if !havePidfd {
		return nil, errors.New("the providers local, qemu and container require Linux")
	}
	var err error
	if c.Dir, err = filepath.Abs(c.Dir); err != nil {
		return nil, fmt.Errorf("directory of the provider: %w", err)
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("directory of the provider: %w", err)
	}
	if c.Address == "" {
		c.Address = "127.0.0.1"
	}
	if c.Ports == [2]int{} {
		c.Ports = DefaultPorts
	}
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	if c.Step == nil {
		c.Step = func(string) {}
	}
	if c.shortage == nil {
		c.shortage = shortage
	}
	if c.space == nil {
		c.space = freespace.Of
	}
	p := &Provider{config: c, kind: k, step: c.Step, watches: map[string]*watch{}, changed: map[int]func(string){}}
	p.ctx, p.stop = context.WithCancel(context.Background())
	p.startKind()
	if found, _ := exists(filepath.Join(c.Dir, keptDir)); found { // Otherwise the first Keep or Kept call starts the checks.
		p.keptChanged()
	}
	return p, nil
}

// background runs f in a goroutine, and Close waits for that goroutine. If the provider is already
// closed, f does not run.
func (p *Provider) background(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.wg.Go(f)
	}
}

// Plan implements provider.Provider.
func (p *Provider) Plan(d *provider.Deployment) (*provider.Plan, error) { return p.kind.Plan(d) }

// Platform implements provider.PlatformReporter. Guests have the host's architecture.
func (p *Provider) Platform(string) provider.Platform {
	return provider.Platform{Architecture: runtime.GOARCH, Isolation: p.kind.Isolation()}
}

// OwnDisk implements provider.Provider.
func (*Provider) OwnDisk() bool { return true }

// Close stops the provider. It also stops the guests if StopGuestsOnExit is set. Call it after the controllers
// that use the provider have stopped.
func (p *Provider) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	var err error
	if p.config.StopGuestsOnExit {
		err = errors.Join(p.deletePools(), p.stopAll())
	}
	p.stop()
	p.wg.Wait()
	return err
}

// slowShutdown is how long stopAll waits for a guest before it explains the delay.
const slowShutdown = 5 * time.Second

// stopAll shuts down all guests gracefully and in parallel, including guests that have not been observed yet.
func (p *Provider) stopAll() error {
	records, err := filepath.Glob(filepath.Join(p.config.Dir, "deployments", "*", "*", "guests", "*.json"))
	if err != nil {
		return err
	}
	dirs := sets.New[string]()
	for _, path := range records {
		dirs.Insert(strings.TrimSuffix(path, ".json"))
	}
	// After an interrupted hand-over, a guest's record is still inside the guest's directory, so
	// search there too.
	records, err = filepath.Glob(filepath.Join(p.config.Dir, "deployments", "*", "*", "guests", "*", pooledFile+".json"))
	for _, path := range records {
		dirs.Insert(filepath.Dir(path))
	}
	ended := make(chan error)
	for dir := range dirs {
		go func() {
			g := &guest{dir: dir}
			err := g.read()
			notice := time.AfterFunc(slowShutdown, func() {
				// The dev server shows only errors on its terminal.
				klog.FromContext(p.ctx).Error(nil, "Waiting for a guest that is slow to shut down. Press Ctrl-C again to exit without waiting",
					"guest", filepath.Base(dir), "timeout", p.stopTimeout())
			})
			defer notice.Stop()
			ended <- errors.Join(err, g.running().end(p.stopTimeout()))
		}()
	}
	for range dirs {
		err = errors.Join(err, <-ended)
	}
	return err
}
