//go:build e2e

package services

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// restartOwner replaces the owner's controller with the one in a directory below bin.
func (w *world) restartOwner(dir string) {
	w.StopLast()
	w.StartControllerFrom(dir, w.controllerFlags...)
}

// TestReleasedProject follows a project that the script of 12f41927 runs. At the end, the plugin of 786b0219 updates it.
func TestReleasedProject(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	p.restartOwner("released")
	p.plugin = "released"
	p.create(t)
	p.client = startClient(t, p.world, projectPassword)
	deploy := func(plugin, frequency string) string {
		p.plugin = plugin
		p.write(t, "miniflux.conf", fmt.Sprintf(projectConfig, frequency))
		return p.deploy(t)
	}
	expect := func(program, frequency string) {
		t.Helper()
		require.Contains(t, p.ssh(t, "readlink /proc/$(systemctl show -P MainPID infra-compose)/exe"), program)
		require.Contains(t, p.in(t, "miniflux", "cat /etc/miniflux.conf"), "="+frequency)
		p.client.awaitWrites(t, p.guest.UID)
	}
	move := func() {
		_, other := p.placement()
		p.infra(t, "move", "--to="+other.Account.DID)
		p.awaitGuest(t)
	}

	p.plugin = ""
	require.Contains(t, p.failToDeploy(t), "upgrade infra-apiserver and infra-controller")
	p.restartOwner("")
	move()
	expect("bash", "61")

	all := p.containers(t)
	require.NotContains(t, deploy("", "61"), "recreate miniflux")
	require.Equal(t, all, p.containers(t), "the conversion has recreated a container")
	deploy("", "62")
	expect("infra-guest", "62")

	require.Contains(t, deploy("released", "63"), "miniflux updated")
	require.Contains(t, deploy("released", "63"), "miniflux unchanged")
	expect("infra-guest", "63")
	p.plugin = ""
	p.deploy(t, "--rollback")
	expect("infra-guest", "62")
	p.plugin = "released"
	p.deploy(t, "--rollback")
	expect("infra-guest", "63")

	move() // The Secret has the script again, which must understand the runner's state.
	expect("bash", "63")
	p.write(t, "miniflux.conf", fmt.Sprintf(projectConfig, "64"))
	manifest := p.Command(t.Context(), "infra", "deploy", "--dry-run", "-o", "yaml")
	manifest.Dir = p.dir
	output, err := manifest.Output()
	require.NoError(t, err)
	p.RunIn(t, string(output), "apply", "-f", "-")
	eventually(t, "the applied Secret converts the guest", func() error {
		if r := p.Do(t, "", "infra", "compose", p.name, "exec", "-T", "miniflux", "cat", "/etc/miniflux.conf"); !strings.Contains(r.Out, "=64") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	expect("infra-guest", "64")

	require.Contains(t, deploy("first-runner", "65"), "miniflux updated")
	require.Contains(t, deploy("first-runner", "65"), "miniflux unchanged")
	deploy("first-runner", "66")
	expect("infra-guest", "66")
	p.deploy(t, "--rollback")
	expect("infra-guest", "65")
	p.client.verify(t, p.guest.UID)
}
