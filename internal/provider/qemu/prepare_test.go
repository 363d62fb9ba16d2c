//go:build e2e

package qemu_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testtransfer"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// installUnits starts a service, a socket and a timer, and only enables another service. Its first run
// reboots the machine. The service copies the Secret when it starts, and saves it when it stops.
const installUnits = `#!/bin/sh -e
cd /etc/systemd/system
unit() { printf "$2\n[Install]\nWantedBy=multi-user.target\n" >$1; }
unit app.service '[Service]\nExecStartPre=-cp /run/secrets/infra/token /run/seen\nExecStart=sleep infinity\nExecStop=-cp /run/seen /root/state/\nRestart=always'
unit app.socket '[Socket]\nListenStream=7000'
unit app.timer '[Timer]\nOnCalendar=*:*:0/5'
unit later.service '[Unit]\nRequires=app.service\n[Service]\nExecStart=sleep infinity'
systemctl --quiet enable app.service app.socket app.timer
systemctl start app.socket app.service app.timer
if mkdir /root/rebooted; then systemctl reboot; exit 1; fi
systemctl --quiet enable later.service
systemd-run --quiet --unit=transient sleep infinity
systemctl restart systemd-journald
`

// The units of data.prepare must stay stopped across a reboot, and then start with the Secrets and before
// the user data. Frozen processes must delay neither a pause nor a fence.
func TestPreparedUnits(t *testing.T) {
	dir, path := t.TempDir(), bin(t, "machine/services-installed.qcow2")
	r, p := testmachine.Rent(t, dir, "web", v1alpha1.Workload{Image: "file://" + path + "#sha256=" + digest(t, "sha256", path)}), start(t, dir)
	boot := ""
	awaitBoot := func() *testtransfer.Guest {
		machine := testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
		testwait.Within(t, 10*time.Minute, "another boot", func() error {
			time.Sleep(5 * time.Second) // logins slow the machine down
			machine = testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
			id, err := r.Shell(&machine, "cat /proc/sys/kernel/random/boot_id")
			if id = id[max(0, len(id)-36):]; err != nil || id == boot { // a notice about the boot can precede the ID
				return errors.Join(err, errors.New("the machine has not rebooted"))
			}
			boot = id
			return nil
		})
		return transfers(t, r, &machine)
	}
	const active = "systemctl list-units --plain --no-legend --state=active 'app.*' 'later.*' 'transient.*' systemd-journald.service | cut -d' ' -f1"

	_, err := awaitBoot().Client.Prepare(t.Context(), installUnits)
	require.NoError(t, err)
	g := awaitBoot()
	require.Equal(t, guest.Preparation{State: guest.Prepared}, g.Prepare(installUnits))
	g.Expect("systemctl start app.service; "+active, "systemd-journald.service")

	g.Run("systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 systemctl reboot")
	g = awaitBoot()
	g.Expect("systemctl is-system-running --wait >/dev/null || true; "+active, "systemd-journald.service")
	g.ConfigurePrepared("#!/bin/sh -e\ngrep key /run/seen\n" + active + " >/run/active")
	g.Expect("cat /run/active; find /etc/systemd -name '*infra-prepare*'", "app.service\nsystemd-journald.service\napp.socket\napp.timer")
	t.Log(g.Run("infra-guest log"))

	// A final backup shuts the units down. An unfence also starts those that stopped with them.
	g.Run("systemctl start later.service; mkdir -p /root/state")
	require.Positive(t, g.Backup(transfer.BackupOptions{Paths: []string{"/root/state"}, Fence: true}).Size)
	g.Do((*transfer.Session).Unfence)
	g.Expect(active, "app.service\nlater.service\nsystemd-journald.service\napp.socket\napp.timer")

	// A process that is left from the initramfs shares systemd's group, which a fence freezes.
	g.Run("systemctl freeze app.service; sleep infinity >/dev/null 2>&1 & echo $! >/sys/fs/cgroup/init.scope/cgroup.procs")
	g.Run("mkdir -p /root/busy; nice -n 19 " + testtransfer.Writer + " >/dev/null 2>&1 &")
	g.CheckPauseAndFence()
}
