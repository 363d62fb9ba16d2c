//go:build linux

package agent

import (
	"context"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/cloudinit"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// awaitHandOver notifies the host when a pooled guest has finished booting. It then waits for the
// meta-data that hands the guest over to a tenant, and applies that meta-data.
func (a *Agent) awaitHandOver(ctx context.Context, port int, hostKey ssh.PublicKey) {
	if command := cloudinit.AwaitBootCommand(); a.System && command != nil {
		_, err := a.processes.Capture(ctx, command[0], command[1:]...)
		if err != nil && ctx.Err() == nil {
			a.log.Error(err, "Failed to wait for cloud-init")
		}
		a.booted.Store(err == nil)
	}
	if err := a.warmUp(ctx, port, hostKey); err != nil && ctx.Err() == nil {
		a.log.Error(err, "Failed to warm up, so the first login will be slower")
	}
	a.Notify(guest.HostMessage{Ready: true})
	select {
	case <-ctx.Done():
	case metaData := <-a.MetaData:
		if err := a.replaceSeed(metaData); err != nil { // The host restarts a guest that does not reply.
			a.log.Error(err, "Failed to apply the hand-over")
			return
		}
		a.Notify(guest.HostMessage{HandedOver: true})
	}
}

// replaceSeed applies the keys and the hostname from new meta-data. It first writes the meta-data
// to the disk. The agent then finds the new values even if it restarts without a reboot.
func (a *Agent) replaceSeed(metaData string) error {
	if err := atomicfile.Write(filepath.Join(a.Seed.dir, "meta-data"), []byte(metaData), 0o644); err != nil {
		return err
	}
	seed, err := ReadSeed(a.Seed.dir)
	if err != nil {
		return err
	}
	a.setHostname(seed.Hostname)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.Seed.PublicKeys = seed.PublicKeys
	return nil
}
