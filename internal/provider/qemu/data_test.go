//go:build e2e

package qemu_test

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/controller/check/checktest"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testtransfer"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

func transfers(t *testing.T, r *testmachine.Rented, g *provider.Guest) *testtransfer.Guest {
	t.Helper()
	return testtransfer.Dial(t, client.Config{Endpoint: testmachine.Address(g, v1alpha1.EndpointSSH), HostKeys: g.SSHHostKeys, Signer: r.Key})
}

// A machine whose agent is the init process must support checks, backups, restores, pauses and fences.
func TestData(t *testing.T) {
	dir := t.TempDir()
	r := testmachine.Rent(t, dir, "web", workload(t))
	g := testmachine.Run(t, start(t, dir), r.Deployment, 1, v1alpha1.GuestRunning)
	t.Run("checks", func(t *testing.T) {
		checktest.Run(t, client.Config{Endpoint: testmachine.Address(&g, v1alpha1.EndpointSSH), HostKeys: g.SSHHostKeys, Signer: r.Key})
	})
	transfers(t, r, &g).CheckAll()
}

// addDatabaseUser is a command that a package's installation script would run.
const addDatabaseUser = "adduser --quiet --system --group --home /var/lib/db --shell /bin/bash db"

// checkOwnersOnDebian restores the files of a system user, a regular user and the image's default
// user. Debian's tools and cloud-init must accept the recreated accounts.
func checkOwnersOnDebian(t *testing.T, g *testtransfer.Guest) {
	t.Helper()
	g.Run(addDatabaseUser + "; grpconv; useradd deploy; install -d -o deploy /srv/deploy; install -d -o debian /srv/debian")
	backup := g.Backup(transfer.BackupOptions{Paths: []string{"/srv", "/var/lib/db"}})
	g.Run("userdel db; userdel deploy; rm -r /var/lib/db /srv/*; adduser --quiet --system --group squatter")
	g.Restore(backup)
	// A recreated system user has no home until the user data sets one, so no restored SSH key admits it.
	g.Expect(addDatabaseUser+"; getent passwd db | cut -d: -f6", "/nonexistent")
	g.Expect("usermod -d /var/lib/db db; su - db -c 'touch file; pwd'; grpck -r; stat -c %G /etc/shadow /etc/gshadow", "/var/lib/db\nshadow\nshadow")

	userData := "#cloud-config\nusers: [first, default, {name: deploy, shell: /bin/dash, groups: [adm], sudo: 'ALL=(ALL) NOPASSWD:ALL'}]\n"
	_, err := g.Client.Configure(t.Context(), guest.Configuration{InstanceID: "one", UserData: userData})
	must(t, err)
	if status, err := g.Client.Wait(t.Context()); err != nil || status.Phase != guest.Done {
		t.Fatalf("status = %+v, %v, want Done", status, err)
	}
	g.Expect(`stat -c %U /srv/debian /srv/deploy; su - deploy -c 'echo $SHELL; id -Gn; sudo id -u'`, "debian\ndeploy\n/bin/dash\ndeploy adm\n0")
}

// startUnits is a script that starts a service that always restarts, a timer, and a socket that starts
// a service. The timer and the socket create a file in /run as soon as /run/armed exists.
const startUnits = "cat >/tmp/writer.sh <<'END'\nexec " + testtransfer.Writer + `
END
systemd-run --quiet --unit=writer -p Restart=always -p Nice=19 sh /tmp/writer.sh
systemd-run --quiet --on-calendar='*:*:0/2' --timer-property=AccuracySec=1 -p ConditionPathExists=/run/armed touch /run/started-timer
systemd-run --quiet --socket-property=ListenStream=127.0.0.1:7000 touch /run/started-socket`

// checkFenceOnDebian pauses and fences a service, and then kills it. systemd must start nothing
// during the fence, and a user must still be able to log in.
func checkFenceOnDebian(t *testing.T, r *testmachine.Rented, machine *provider.Guest, g *testtransfer.Guest) {
	t.Helper()
	g.Run(startUnits)
	id := g.CheckPauseAndFence()
	r.Expect(machine, "touch /run/armed; : </dev/tcp/127.0.0.1/7000; echo connected", "connected")
	g.CheckKill()
	g.Expect("sleep 5; find /run -maxdepth 1 -name 'started-*'", "")
	if got := g.FenceID(); got != id {
		t.Errorf("the fence's ID is %q, want %q", got, id)
	}
}
