package qemu

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// If an image is a directory, it contains these files.
const (
	kernel = "vmlinuz"
	initrd = "initrd"
)

// These defaults apply to a guest that does not request memory or storage.
const (
	defaultMemory = 1 << 30
	defaultDisk   = 10 << 30
)

// Config configures the provider.
type Config struct {
	// Config configures the process supervisor. Its Agent is infra-guest, which is copied into each
	// machine.
	supervisor.Config
	// Program is the path of infra-vm.
	Program string
	// Image is the default image for guests that do not specify one. Empty means no default.
	Image string
	// Reach lists the networks that guests may connect to, in addition to public addresses that do not belong to
	// the host.
	Reach []netip.Prefix
	// Deny lists the networks that guests must not connect to. It takes precedence over Reach, and also applies to
	// guests that are already running.
	Deny []netip.Prefix
	// Advertised is the host name or address at which clients reach the guests. For example, it can
	// belong to a router or a relay. A guest that connects to this address can reach only the
	// published ports of guests. Advertised may be empty.
	Advertised string
	// SharedPorts is the inclusive range of TCP ports at Advertised that lead to the guests of any host. It is optional.
	SharedPorts [2]int
	// PublicAddress is an optional function that returns the host's address on the internet. Guests
	// cannot connect to that address. The function returns the zero value while the address is
	// unknown, and it must not block.
	PublicAddress func() netip.Addr
	// NestedVirtualization exposes the CPU's virtualization extensions to machines. A change takes
	// effect when a machine next starts.
	NestedVirtualization bool
	// Limits apply to each machine. A change takes effect when a machine next starts.
	Limits vm.Limits
	// FirstUID is the start of a range of 65536 IDs. If this process runs as root, each machine
	// runs with its own user and group ID from that range. If FirstUID is zero, machines run as the
	// same user as this process.
	FirstUID int
	// TolerateMissingQEMU makes New succeed even if QEMU is unusable, so that the running guests are still
	// managed. Health then reports the problem.
	TolerateMissingQEMU bool
	// ShutdownTimeout, if set, shortens the time that a machine may take to shut down.
	ShutdownTimeout time.Duration
}

// DefaultFirstUID is the start of a range of user IDs that neither distributions nor systemd
// allocate.
const DefaultFirstUID = 0x70000000

// DefaultLimits returns limits that suit untrusted guests. Port 25 is blocked to prevent spam.
func DefaultLimits() vm.Limits {
	return vm.Limits{Connections: 1024, Bandwidth: 125e6, DiskBandwidth: 250e6, DiskOperations: 5000, BlockedPorts: []uint16{25}}
}

// New creates the provider. It does not start any guests.
func New(c Config) (*supervisor.Provider, error) {
	if runtime.GOARCH != "amd64" {
		return nil, fmt.Errorf("provider qemu: only amd64 is supported, not %s", runtime.GOARCH)
	}
	if err := vm.CheckPrograms(); err != nil && !c.TolerateMissingQEMU {
		return nil, fmt.Errorf("provider qemu: %w", err)
	}
	limits, err := json.Marshal(c.Limits)
	if err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(c.Dir)
	if err != nil {
		return nil, err
	}
	k := &kind{Config: c, limits: string(limits)}
	k.Dir, k.images = dir, newCache(filepath.Join(dir, "images"), func() ([]string, error) { return supervisor.GuestDirs(dir) })
	k.denied = newDenyList(filepath.Join(dir, "network"), &c)
	if c.Image != "" {
		if _, err := parseImage(c.Image); err != nil {
			return nil, err
		}
	}
	if c.Ports == [2]int{} {
		c.Ports = [2]int{20000, 30000} // This range does not overlap the default of package supervisor.
	}
	return supervisor.New(k, c.Config)
}

// kind implements supervisor.Kind.
type kind struct {
	Config
	limits string // Limits in JSON
	images *cache
	denied *denyList
	host   atomic.Pointer[host] // nil until Check has succeeded
}

// OwnPorts implements supervisor.Kind.
func (*kind) OwnPorts() bool { return true }

// image parses the image that a workload specifies, or the provider's default image if source is empty.
func (k *kind) image(source string) (*image, error) {
	if source == "" {
		source = k.Image
	}
	if source == "" {
		return nil, provider.Refuse(provider.CodeImageUnknown, errors.New("the workload specifies no image, and the provider "+
			"has no default image"))
	}
	i, err := parseImage(source)
	if err != nil {
		return nil, provider.Refuse(provider.CodeImageUnknown, err)
	}
	return i, nil
}

// Plan implements supervisor.Kind.
func (k *kind) Plan(d *provider.Deployment) (*provider.Plan, error) {
	for i := range d.Spec.Workloads {
		w := &d.Spec.Workloads[i]
		if _, err := k.image(w.Image); err != nil && d.Spec.KeptDisk == "" { // see setImage
			return nil, err
		}
		if len(w.SecretReferences) > 0 {
			return nil, provider.Refuse(provider.CodeSecretsUnsupported, nil)
		}
	}
	return provider.NewPlan(d), nil
}

// Check implements supervisor.Kind.
func (k *kind) Check(ctx context.Context) error {
	if err := vm.CheckPrograms(); err != nil { //nolint:contextcheck // the result is shared with other callers
		return hypervisorProblem(err)
	}
	h, err := k.probeHost(ctx)
	switch {
	case err == nil:
		k.host.Store(h)
	case ctx.Err() == nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EROFS):
		return hypervisorProblem(fmt.Errorf("QEMU cannot start a machine: reinstall it (%w)", err))
	}
	return err
}

// Prepare implements supervisor.Kind. It returns a provider.PendingError while the image is downloaded.
func (k *kind) Prepare(_ context.Context, source string) error {
	i, err := k.image(source)
	if err != nil {
		return err
	}
	if i.digest != "" {
		return k.images.ensure(i)
	}
	return i.checkDirectory()
}

// Run implements supervisor.Runner.
func (k *kind) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { k.denied.run(ctx) })
	running.Go(func() { wait.UntilWithContext(ctx, k.retryKVM, kvmRetryInterval) })
	k.images.run(ctx)
	running.Wait()
}

// StopTimeout implements supervisor.SlowStopper.
func (*kind) StopTimeout() time.Duration { return exitTimeout }

// FlushSignal implements supervisor.Flusher.
func (*kind) FlushSignal() (syscall.Signal, time.Duration) { return vm.FlushSignal, vm.FlushTimeout }

// size returns the number of cores and the bytes of memory of a guest.
func size(g *supervisor.Guest) (cpus int, memory int64) {
	return max(1, int((g.CPU+999)/1000)), cmp.Or(g.Memory, defaultMemory)
}

// Files implements supervisor.Kind.
func (k *kind) Files(g *supervisor.Guest) (map[string][]byte, error) {
	meta, err := metaData(g)
	if err != nil {
		return nil, err
	}
	m, err := k.machine(g)
	if err != nil {
		return nil, err
	}
	machine, err := json.Marshal(m)
	files := map[string][]byte{"seed/meta-data": meta, vm.File: machine}
	if g.Pooled { // A tenant must not get a machine with outdated limits, so a change replaces the machine.
		files["pooled-limits"] = fmt.Appendln(nil, k.limits, k.FirstUID, k.NestedVirtualization, k.usesKVM())
	}
	return files, err
}

// machine returns the specification of a guest's virtual machine.
func (k *kind) machine(g *supervisor.Guest) (*vm.Machine, error) {
	address, err := netip.ParseAddr(g.Address)
	if err != nil {
		return nil, fmt.Errorf("address of the host: %w", err)
	}
	m := &vm.Machine{
		Name: g.Name, Disk: cmp.Or(g.Storage, defaultDisk), Reach: k.Reach, Pooled: g.Pooled, PreserveHostname: g.PoolName != "",
		Ports: []vm.Port{{Host: netip.AddrPortFrom(address, uint16(g.SSH)), Machine: guest.MachinePort}},
	}
	m.CPUs, m.Memory = size(g)
	if err := k.setImage(m, g); err != nil {
		return nil, err
	}
	for _, p := range g.PlannedGuest.Ports {
		m.Ports = append(m.Ports, vm.Port{Host: netip.AddrPortFrom(address, uint16(g.Ports[p.Name])), Machine: uint16(p.Port)})
	}
	return m, nil
}

// setImage sets the files that a machine boots from. An undeleted machine keeps its previous files,
// because the provider's default image may have changed since it was created.
func (k *kind) setImage(m *vm.Machine, g *supervisor.Guest) error {
	if g.Undeleted {
		last, err := vm.ReadMachine(g.Dir)
		if err == nil {
			m.Image, m.Kernel, m.Initrd = last.Image, last.Kernel, last.Initrd
		}
		return err
	}
	i, err := k.image(g.Image)
	switch {
	case err != nil:
	case i.digest != "":
		m.Image = k.images.path(i)
	default:
		m.Kernel, m.Initrd = filepath.Join(i.from.Path, kernel), filepath.Join(i.from.Path, initrd)
	}
	return err
}

// Command implements supervisor.Kind.
func (k *kind) Command(g *supervisor.Guest) []string {
	h, timeout := k.host.Load(), stopTimeout
	if h.Accelerator == vm.Emulation {
		timeout = emulatedStopTimeout
	}
	if k.ShutdownTimeout != 0 {
		timeout = min(timeout, k.ShutdownTimeout)
	}
	_ = k.denied.publish() // Run logs the error, and infra-vm does not start without the file
	command := []string{
		k.Program, "--dir", g.Dir, "--agent", k.Agent, "--accelerator", h.Accelerator, "--denied", k.denied.dir,
		"--published", filepath.Join(k.Dir, "ports"), "--stop-timeout", timeout.String(), "--limits", k.limits,
	}
	if k.NestedVirtualization {
		command = append(command, "--nested-virtualization")
	}
	if h.users { // no other guest has the same SSH port
		command = append(command, "--user", strconv.Itoa(k.FirstUID+g.SSH))
	}
	if h.scopes {
		cpus, memory := size(g)
		return append(scope(g.Name, cpus, memory), command...)
	}
	return command
}
