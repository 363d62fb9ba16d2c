package qemu

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync/atomic"

	"golang.org/x/sync/singleflight"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/provider"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
)

// What a directory has that machines start from.
const (
	kernel = "vmlinuz"
	initrd = "initrd"
)

// What a guest has that asks for nothing.
const (
	defaultMemory = 1 << 30
	defaultDisk   = 10 << 30
)

// Config of the provider.
type Config struct {
	// Config of the guests' host. Agent is infra-guest, which goes into each machine.
	local.Config
	// Program is the path of infra-vm.
	Program string
	// Image of guests that ask for none; "": there is none.
	Image string
	// Reach are addresses that guests may connect to, besides public ones that aren't the
	// host's.
	Reach []netip.Prefix
}

// programs that have to be there, by Debian's packages.
var programs = map[string]string{"qemu-system-x86_64": "qemu-system-x86", "qemu-img": "qemu-utils", "mke2fs": "e2fsprogs"}

// New makes the provider. It starts nothing.
func New(c Config) (*local.Provider, error) {
	if runtime.GOARCH != "amd64" {
		return nil, fmt.Errorf("provider qemu: only amd64 is supported, not %s", runtime.GOARCH)
	}
	for program, from := range programs {
		if _, err := exec.LookPath(program); err != nil {
			return nil, fmt.Errorf("provider qemu: %w: on Debian, install %s", err, from)
		}
	}
	dir, err := filepath.Abs(c.Dir)
	if err != nil {
		return nil, err
	}
	k := &kind{Config: c, images: filepath.Join(dir, "images")}
	if c.Image != "" {
		if _, err := parseImage(c.Image); err != nil {
			return nil, err
		}
	}
	if c.Ports == [2]int{} {
		c.Ports = [2]int{20000, 30000} // those of package local are others
	}
	return local.NewWithKind(k, c.Config)
}

// kind implements local.Kind.
type kind struct {
	Config
	images      string // directory
	fetches     singleflight.Group
	accelerator atomic.Value // string
}

// OwnPorts implements local.Kind.
func (*kind) OwnPorts() bool { return true }

// image that a workload names, or else the provider's own.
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

// Plan implements local.Kind.
func (k *kind) Plan(d *provider.Deployment) (*provider.Plan, error) {
	if d.Region != "" {
		return nil, provider.Refuse(provider.CodeRegionUnknown, fmt.Errorf("region %q: this provider has no regions", d.Region))
	}
	for i := range d.Spec.Workloads {
		w := &d.Spec.Workloads[i]
		if _, err := k.image(w.Image); err != nil {
			return nil, err
		}
		if len(w.SecretReferences) > 0 {
			return nil, provider.Refuse(provider.CodeSecretsUnsupported, nil)
		}
	}
	return provider.NewPlan(d), nil
}

// Check implements local.Kind.
func (k *kind) Check(ctx context.Context) error {
	accelerator, err := vm.Accelerator(ctx)
	if err == nil {
		k.accelerator.Store(accelerator)
	}
	return err
}

// Files implements local.Kind.
func (k *kind) Files(g *local.Guest) (map[string][]byte, error) {
	meta, err := provider.MetaData(g.PlannedGuest, g.SSHAuthorizedKeys, g.Boot)
	if err != nil {
		return nil, err
	}
	i, err := k.image(g.Image)
	if err != nil {
		return nil, err
	}
	address, err := netip.ParseAddr(g.Address)
	if err != nil {
		return nil, fmt.Errorf("address of the host: %w", err)
	}
	m := &vm.Machine{
		Name: g.Name, CPUs: max(1, int((g.CPU+999)/1000)), Memory: g.Memory, Disk: g.Storage, Reach: k.Reach,
		Ports: []vm.Port{{Host: netip.AddrPortFrom(address, uint16(g.SSH)), Machine: guest.MachinePort}},
	}
	if m.Memory == 0 {
		m.Memory = defaultMemory
	}
	if m.Disk == 0 {
		m.Disk = defaultDisk
	}
	if i.digest != "" {
		m.Image = k.path(i)
	} else {
		m.Kernel, m.Initrd = filepath.Join(i.from.Path, kernel), filepath.Join(i.from.Path, initrd)
	}
	for _, p := range g.PlannedGuest.Ports {
		m.Ports = append(m.Ports, vm.Port{Host: netip.AddrPortFrom(address, uint16(g.Ports[p.Name])), Machine: uint16(p.Port)})
	}
	machine, err := json.Marshal(m)
	return map[string][]byte{"seed/meta-data": meta, vm.File: machine}, err
}

// Command implements local.Kind.
func (k *kind) Command(g *local.Guest) []string {
	return []string{k.Program, "--dir", g.Dir, "--agent", k.Agent, "--accelerator", k.accelerator.Load().(string)}
}
