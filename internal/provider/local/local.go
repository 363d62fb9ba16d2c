package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Config of a Provider.
type Config struct {
	// Dir holds the guests and what is known of them. It is made if it isn't there.
	Dir string
	// Agent is the path of the program infra-guest. NewOf doesn't need it.
	Agent string
	// Tenants are the accounts (DIDs) whose guests it runs, and no others': whoever is in a
	// guest reaches all that listens on this host, and nothing bounds what it uses. NewOf
	// doesn't need them.
	Tenants []string
	// Address that guests listen at and are reached at; "": 127.0.0.1.
	Address string
	// Ports that guests get for ssh, from the first up to below the second; zero: 31000 to
	// 32767, which systems give nobody by themselves.
	Ports [2]int
	// StopGuestsOnExit stops the guests when the provider is closed. The next one starts them
	// again, with disk, host keys and port. Off: they go on, and the next one takes them over.
	StopGuestsOnExit bool
	// Clock; nil: the real one.
	Clock clock.PassiveClock
	// Step is called after each change, with its name; tests end the work there. Nil: nothing.
	Step func(string)
}

// Provider runs guests as processes.
type Provider struct {
	config Config
	kind   Kind
	step   func(string)

	// populated is set once the directory has been seen to contain deployments.
	populated atomic.Bool

	ctx  context.Context // of the watches
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu      sync.Mutex // guards what follows
	closed  bool
	checked bool                 // guests can be kept apart here
	watches map[string]*watch    // by the directory of the guest
	changed map[int]func(string) // gets the place of a deployment
	next    int
}

var _ provider.Provider = (*Provider)(nil)

// errClosed: nothing is begun after Close.
var errClosed = errors.New("the provider is closed")

// New makes a Provider whose guests are sandboxes. It starts nothing: guests are started and
// followed once a controller asks for them.
func New(c Config) (*Provider, error) {
	if c.Agent == "" {
		return nil, errors.New("local provider: the infra-guest binary is required")
	}
	return NewWithKind(&sandbox{agent: c.Agent, tenants: c.Tenants}, c)
}

// NewWithKind makes a Provider whose guests are of a kind.
func NewWithKind(k Kind, c Config) (*Provider, error) {
	if c.Dir == "" {
		return nil, errors.New("local provider: a directory is required")
	}
	if !havePidfd {
		return nil, errors.New("the local and qemu providers require Linux")
	}
	var err error
	if c.Dir, err = filepath.Abs(c.Dir); err != nil {
		return nil, fmt.Errorf("local provider: %w", err)
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("local provider: %w", err)
	}
	if c.Address == "" {
		c.Address = "127.0.0.1"
	}
	if c.Ports == [2]int{} {
		c.Ports = [2]int{31000, 32768}
	}
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	if c.Step == nil {
		c.Step = func(string) {}
	}
	p := &Provider{config: c, kind: k, step: c.Step, watches: map[string]*watch{}, changed: map[int]func(string){}}
	p.ctx, p.stop = context.WithCancel(context.Background())
	p.startKind()
	return p, nil
}

// Plan implements provider.Provider.
func (p *Provider) Plan(d *provider.Deployment) (*provider.Plan, error) { return p.kind.Plan(d) }

// OwnDisk implements provider.Provider.
func (*Provider) OwnDisk() bool { return true }

// Close ends the provider, and its guests where StopWithUs says so. It comes after the end of
// the controllers that use it.
func (p *Provider) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	var err error
	if p.config.StopGuestsOnExit {
		err = p.stopAll()
	}
	p.stop()
	p.wg.Wait()
	return err
}

// stopAll ends all guests gently, at once: also one that nobody has looked at yet.
func (p *Provider) stopAll() error {
	records, err := filepath.Glob(filepath.Join(p.config.Dir, "deployments", "*", "*", "guests", "*.json"))
	if err != nil {
		return err
	}
	ended := make(chan error)
	for _, path := range records {
		go func() {
			g := &guest{dir: strings.TrimSuffix(path, ".json")}
			_, err := readJSON(path, &g.record)
			ended <- errors.Join(err, g.running().end(p.stopTimeout()))
		}()
	}
	for range records {
		err = errors.Join(err, <-ended)
	}
	return err
}
