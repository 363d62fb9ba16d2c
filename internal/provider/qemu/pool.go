package qemu

import (
	"context"
	"encoding/json"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

var _ supervisor.Warmer = (*kind)(nil)

// Ready implements supervisor.Warmer.
func (*kind) Ready(dir string) bool { return vm.Ready(dir) && !machine.Paused(dir) }

// HandOver implements supervisor.Warmer.
func (k *kind) HandOver(ctx context.Context, g *supervisor.Guest) error {
	meta, err := metaData(g)
	if err != nil {
		return err
	}
	m, err := k.Spec(g)
	if err != nil {
		return err
	}
	return vm.HandOver(ctx, g.Dir, &vm.Identity{Ports: m.Ports, MetaData: string(meta)})
}

// metaData returns the meta-data file of a guest's seed. A guest from a pool keeps the instance ID
// of its first boot, because cloud-init would replace the host keys if the ID changed.
func metaData(g *supervisor.Guest) ([]byte, error) {
	meta, err := provider.MetaData(g.PlannedGuest, g.SSHAuthorizedKeys, g.Boot)
	if err != nil || g.PoolName == "" {
		return meta, err
	}
	var fields map[string]any
	if err := json.Unmarshal(meta, &fields); err != nil {
		return nil, err
	}
	fields["instance-id"] = g.PoolName
	if g.Pooled {
		fields["infra-pooled"] = true
	}
	return json.Marshal(fields)
}
