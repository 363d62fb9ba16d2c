package qemu

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// These are the reasons that the provider's warning can have.
const (
	ReasonEmulated   = "KVMUnavailable"
	ReasonUnconfined = "Unconfined"
	ReasonOutdated   = "RestartRequired"
)

// These timeouts limit how long a machine may take to shut down. The limit is stopTimeout with KVM,
// and emulatedStopTimeout without KVM. When the limit is reached, infra-vm kills QEMU, so infra-vm
// always exits within exitTimeout. The limits are long because the guest's systemd waits 90 seconds
// for a hanging service, and then still has to unmount the disks.
const (
	stopTimeout         = 2 * time.Minute
	emulatedStopTimeout = 3 * time.Minute
	exitTimeout         = emulatedStopTimeout + 10*time.Second
)

const (
	// kvmRetryInterval is the time between two probes on a host that emulates its machines.
	kvmRetryInterval = time.Minute
	// maxKVMError limits the length of QEMU's message in the warning.
	maxKVMError = 300
)

// host describes how this host can confine machines.
type host struct {
	vm.Support
	// The users field is true if each machine gets its own user ID. The scopes field is true if
	// each machine gets its own systemd scope.
	users, scopes bool
}

// probeHost tests which isolation features work on this host.
func (k *kind) probeHost(ctx context.Context) (*host, error) {
	h, root := &host{}, os.Geteuid() == 0
	var err error
	if root && k.FirstUID != 0 {
		h.Support, err = k.probeAccelerator(ctx, true)
		h.users = err == nil
	}
	if !h.users {
		if h.Support, err = k.probeAccelerator(ctx, false); err != nil {
			return nil, err
		}
	}
	h.scopes = machinehost.ScopeWorks(ctx, scope("probe", 1, 0))
	return h, ctx.Err()
}

// probeAccelerator boots a test machine with the options of a real one.
func (k *kind) probeAccelerator(ctx context.Context, ownUser bool) (vm.Support, error) {
	c := vm.Config{NestedVirtualization: k.NestedVirtualization}
	if ownUser {
		c.User = k.FirstUID
	}
	return vm.Probe(ctx, c)
}

func (k *kind) usesKVM() bool {
	h := k.host.Load()
	return h != nil && h.Accelerator == vm.KVM
}

// Isolation implements supervisor.Kind.
func (k *kind) Isolation() string {
	switch {
	case k.host.Load() == nil:
		return ""
	case k.usesKVM():
		return provider.IsolationVM
	}
	return provider.IsolationEmulated
}

// retryKVM switches from emulation to KVM if KVM works now. It never removes an isolation feature.
func (k *kind) retryKVM(ctx context.Context) {
	h := k.host.Load()
	if h == nil || h.Accelerator == vm.KVM {
		return
	}
	if support, err := k.probeAccelerator(ctx, h.users); err == nil && support.Accelerator == vm.KVM {
		k.host.Store(&host{Support: support, users: h.users, scopes: h.scopes})
		klog.FromContext(ctx).Info("KVM has become available, and each machine uses it from its next start")
	}
}

// warning describes the isolation features that the host lacks, or returns nil. The message has the
// form "PROBLEM: REMEDY; PROBLEM: REMEDY". It names no flag, because several commands show it.
func (h *host) warning() *provider.Warning {
	reason := ReasonUnconfined
	var problems []string
	if h.Accelerator != vm.KVM {
		reason = ReasonEmulated
		problems = append(problems, "KVM is unavailable, so machines are emulated, which is slow and does not isolate untrusted guests: "+
			"enable virtualization, and allow the group of /dev/kvm to use it ("+printable.Excerpt(strings.ReplaceAll(h.KVMError.Error(), "\n", ", "), maxKVMError)+")")
	}
	if !h.users {
		problems = append(problems, "machines run as this program's user and can access its files: run it as root, "+
			"and let the machines' own user IDs run QEMU")
	}
	if !h.scopes {
		problems = append(problems, "machines share this program's cgroup: run it as root on a host with systemd")
	}
	if len(problems) == 0 {
		return nil
	}
	return &provider.Warning{Reason: reason, Message: strings.Join(problems, "; ")}
}

// scope returns the prefix for a command line that runs a machine of the given size in a systemd scope.
func scope(name string, cpus int, memory int64) []string {
	// QEMU, its translation cache and the network's buffers require memory and CPU time of their own.
	const overhead = 768 << 20
	return machinehost.Scope(helper, name, exitTimeout,
		fmt.Sprintf("MemoryMax=%d", memory+memory/32+overhead), fmt.Sprintf("CPUQuota=%d%%", 100*cpus+50), fmt.Sprintf("TasksMax=%d", 512+cpus))
}
