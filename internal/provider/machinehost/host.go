// Package machinehost contains what the providers qemu and container share: their configuration, the
// cache of cloud images in <dir>/images, the deny list, and the files and arguments of a helper.
package machinehost

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/provider/machine"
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

// Format describes how a provider stores and uses images.
type Format struct {
	// Extension ends the name of each cached image.
	Extension string
	// Import checks a downloaded file, and may convert it in place.
	Import func(ctx context.Context, path string) error
	// Base returns the cached image that the guest in a directory uses, or "" if there is none.
	Base func(dir string) (string, error)
	// Kernels is true if an image can also be a directory with a kernel and an initrd.
	Kernels bool
}

// Host implements the methods of supervisor.Kind that do not depend on the helper.
type Host struct {
	Config
	// LimitsJSON is the encoding of Limits.
	LimitsJSON string

	images *cache
	denied *denyList
}

// New returns the Host of a provider whose helper has the given name.
func New(c Config, helper string, format Format) (*Host, error) {
	limits, err := json.Marshal(c.Limits)
	if err != nil {
		return nil, err
	}
	if c.Program == "" {
		if c.Program, err = findProgram(helper, c.Agent); err != nil {
			return nil, err
		}
	}
	if c.Dir, err = filepath.Abs(c.Dir); err != nil {
		return nil, err
	}
	if c.Image != "" {
		if _, err := parseImage(c.Image); err != nil {
			return nil, err
		}
	}
	return &Host{
		Config: c, LimitsJSON: string(limits), denied: newDenyList(filepath.Join(c.Dir, "network"), &c),
		images: newCache(filepath.Join(c.Dir, "images"), format, func() ([]string, error) { return supervisor.GuestDirs(c.Dir) }),
	}, nil
}

// OwnPorts implements supervisor.Kind.
func (*Host) OwnPorts() bool { return true }

// image parses the image that a workload specifies, or the provider's default image if source is empty.
func (h *Host) image(source string) (*image, error) {
	if source == "" {
		source = h.Image
	}
	if source == "" {
		return nil, provider.Refuse(provider.CodeImageUnknown, errors.New("the workload specifies no image, and the provider "+
			"has no default image"))
	}
	i, err := parseImage(source)
	if err == nil && i.digest == "" && !h.images.format.Kernels {
		err = fmt.Errorf("image %s: a container cannot boot a kernel: use a cloud image in qcow2 format, with its checksum", i)
	}
	if err != nil {
		return nil, provider.Refuse(provider.CodeImageUnknown, err)
	}
	return i, nil
}

// Plan implements supervisor.Kind.
func (h *Host) Plan(d *provider.Deployment) (*provider.Plan, error) {
	for i := range d.Spec.Workloads {
		w := &d.Spec.Workloads[i]
		if _, err := h.image(w.Image); err != nil && d.Spec.KeptDisk == "" { // see setImage
			return nil, err
		}
		if len(w.SecretReferences) > 0 {
			return nil, provider.Refuse(provider.CodeSecretsUnsupported, nil)
		}
	}
	return provider.NewPlan(d), nil
}

// Prepare implements supervisor.Kind. It returns a provider.PendingError while the image is downloaded.
func (h *Host) Prepare(_ context.Context, source string) error {
	i, err := h.image(source)
	if err != nil {
		return err
	}
	if i.digest != "" {
		return h.images.ensure(i)
	}
	return i.checkDirectory()
}

// ImageProblems returns the problems of the offered images. See provider.HealthChecker.
func (h *Host) ImageProblems(sources []string) []provider.Problem {
	var problems []provider.Problem
	for _, source := range sources {
		i, err := h.image(source)
		switch {
		case err != nil:
		case i.digest == "":
			err = i.checkDirectory()
		default:
			err = h.images.available(i)
		}
		if err != nil {
			problems = append(problems, imageProblem(source, err))
		}
	}
	return problems
}

// Run implements supervisor.Runner.
func (h *Host) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { h.denied.run(ctx) })
	h.images.run(ctx)
	running.Wait()
}

// Reclaim implements supervisor.Reclaimer.
func (h *Host) Reclaim() bool { return machine.DeleteSpares(h.images.dir) }

// Size returns the number of cores and the bytes of memory of a guest.
func Size(g *supervisor.Guest) (cpus int, memory int64) {
	return max(1, int((g.CPU+999)/1000)), cmp.Or(g.Memory, defaultMemory)
}

// Spec returns the specification of a guest's machine.
func (h *Host) Spec(g *supervisor.Guest) (*machine.Spec, error) {
	address, err := netip.ParseAddr(g.Address)
	if err != nil {
		return nil, fmt.Errorf("address of the host: %w", err)
	}
	m := &machine.Spec{
		Name: g.Name, Disk: cmp.Or(g.Storage, defaultDisk), Reach: h.Reach, Pooled: g.Pooled, PreserveHostname: g.PoolName != "",
		Ports: []machine.Port{{Host: netip.AddrPortFrom(address, uint16(g.SSH)), Machine: guest.MachinePort}},
	}
	m.CPUs, m.Memory = Size(g)
	if err := h.setImage(m, g); err != nil {
		return nil, err
	}
	for _, p := range g.PlannedGuest.Ports {
		m.Ports = append(m.Ports, machine.Port{Host: netip.AddrPortFrom(address, uint16(g.Ports[p.Name])), Machine: uint16(p.Port)})
	}
	return m, nil
}

// setImage sets the files that a machine boots from. An undeleted machine keeps its previous files,
// because the provider's default image may have changed since it was created.
func (h *Host) setImage(m *machine.Spec, g *supervisor.Guest) error {
	if g.Undeleted {
		last, err := machine.ReadSpec(g.Dir)
		if err == nil {
			m.Image, m.Kernel, m.Initrd = last.Image, last.Kernel, last.Initrd
		}
		return err
	}
	i, err := h.image(g.Image)
	switch {
	case err != nil:
	case i.digest != "":
		m.Image = h.images.path(i)
	default:
		m.Kernel, m.Initrd = filepath.Join(i.from.Path, kernel), filepath.Join(i.from.Path, initrd)
	}
	return err
}

// Arguments returns the helper and the arguments that both helpers accept. The guest may take the given
// time to shut down.
func (h *Host) Arguments(g *supervisor.Guest, stopTimeout time.Duration) []string {
	if h.ShutdownTimeout != 0 {
		stopTimeout = min(stopTimeout, h.ShutdownTimeout)
	}
	_ = h.denied.publish() // Run logs the error, and the helper does not start without the file
	return []string{
		h.Program, "--dir", g.Dir, "--agent", h.Agent, "--denied", h.denied.dir,
		"--published", filepath.Join(h.Dir, "ports"), "--stop-timeout", stopTimeout.String(), "--limits", h.LimitsJSON,
	}
}
