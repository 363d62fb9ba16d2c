package qemu

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// helper is the program that runs one virtual machine.
const helper = "infra-vm"

// New creates the provider. It does not start any guests.
func New(c machinehost.Config) (*supervisor.Provider, error) {
	if runtime.GOARCH != "amd64" {
		return nil, fmt.Errorf("provider qemu: only amd64 is supported, not %s: use the provider container", runtime.GOARCH)
	}
	if err := vm.CheckPrograms(); err != nil && !c.TolerateMissingPrograms {
		return nil, fmt.Errorf("provider qemu: %w", err)
	}
	h, err := machinehost.New(c, helper, machinehost.Format{Extension: ".qcow2", Import: checkImage, Base: vm.Base, Kernels: true})
	if err != nil {
		return nil, err
	}
	if c.Ports == [2]int{} {
		c.Ports = [2]int{20000, 30000} // This range does not overlap the default of package supervisor.
	}
	return supervisor.New(&kind{Host: h}, c.Config)
}

// kind implements supervisor.Kind.
type kind struct {
	*machinehost.Host
	host atomic.Pointer[host] // nil until Check has succeeded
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

// Health implements provider.HealthChecker.
func (k *kind) Health(_ context.Context, sources []string) []provider.Problem {
	if err := vm.CheckPrograms(); err != nil { //nolint:contextcheck // the result is shared with other callers
		return []provider.Problem{*hypervisorProblem(err)}
	}
	return k.ImageProblems(sources)
}

func hypervisorProblem(err error) *provider.Problem {
	return machinehost.HostProblem(provider.CodeHypervisorUnavailable, err)
}

// Run implements supervisor.Runner.
func (k *kind) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { wait.UntilWithContext(ctx, k.retryKVM, kvmRetryInterval) })
	k.Host.Run(ctx)
	running.Wait()
}

// StopTimeout implements supervisor.SlowStopper.
func (*kind) StopTimeout() time.Duration { return exitTimeout }

// FlushSignal implements supervisor.Flusher.
func (*kind) FlushSignal() (syscall.Signal, time.Duration) { return vm.FlushSignal, vm.FlushTimeout }

// Files implements supervisor.Kind.
func (k *kind) Files(g *supervisor.Guest) (map[string][]byte, error) {
	meta, err := metaData(g)
	if err != nil {
		return nil, err
	}
	m, err := k.Spec(g)
	if err != nil {
		return nil, err
	}
	spec, err := json.Marshal(m)
	files := map[string][]byte{"seed/meta-data": meta, machine.File: spec}
	if g.Pooled { // A tenant must not get a machine with outdated limits, so a change replaces the machine.
		files["pooled-limits"] = fmt.Appendln(nil, k.LimitsJSON, k.FirstUID, k.NestedVirtualization, k.usesKVM())
	}
	return files, err
}

// Command implements supervisor.Kind.
func (k *kind) Command(g *supervisor.Guest) []string {
	h, timeout := k.host.Load(), stopTimeout
	if h.Accelerator == vm.Emulation {
		timeout = emulatedStopTimeout
	}
	command := append(k.Arguments(g, timeout), "--accelerator", h.Accelerator)
	if k.NestedVirtualization {
		command = append(command, "--nested-virtualization")
	}
	if h.users { // no other guest has the same SSH port
		command = append(command, "--user", strconv.Itoa(k.FirstUID+g.SSH))
	}
	if h.scopes {
		cpus, memory := machinehost.Size(g)
		return append(scope(g.Name, cpus, memory), command...)
	}
	return command
}
