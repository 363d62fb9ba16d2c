package qemu

import (
	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// outdated is the warning for a machine that has been running since before an upgrade.
var outdated = provider.Warning{Reason: ReasonOutdated, Message: "an earlier release has started a guest, so it can use nested virtualization, " +
	"ignores the denied addresses and sees every client as a private address: restart the guest"}

// emulated is the warning for a machine that started before KVM became available.
var emulated = provider.Warning{Reason: ReasonOutdated, Message: "a guest started while KVM was unavailable, so it is emulated: restart the guest"}

// Inspect implements supervisor.Inspector.
func (k *kind) Inspect(dir string) supervisor.Report {
	r := k.Host.Inspect(dir)
	if k.usesKVM() && vm.Emulated(dir) {
		r.Warning = emulated
	}
	if vm.Outdated(dir) {
		r.Warning = outdated
	}
	return r
}

// Warning implements supervisor.Inspector.
func (k *kind) Warning() *provider.Warning {
	if h := k.host.Load(); h != nil {
		return h.warning()
	}
	return nil
}
