//go:build e2e

package debian

import (
	"fmt"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
)

// earlierUnits is a script that reverts the agent's systemd units to their state at commit 476aedf.
// The next boot must upgrade the units.
const earlierUnits = `set -e
cd /etc/systemd/system
rm emergency.target.wants/infra-guest* rescue.target.wants/infra-guest* infra-guest-maintenance@.service
sed -Ei '/^(DefaultDependencies|IgnoreOnIsolate|Conflicts)=/d; s/ emergency.target rescue.target//' infra-guest.service`

// breakBoot is a script that adds a failing mount, blocks OpenSSH logins, and disables cloud-init
// and the network service. It also writes end.json, the file that records a power-off. This
// simulates a guest that the provider has just restarted, because such a guest still has the file.
const breakBoot = `set -e
echo 'LABEL=root /mnt no-such-type defaults,noexec 0 0' >>/etc/fstab
echo 'account required pam_deny.so' >>/etc/pam.d/sshd
touch /etc/cloud/cloud-init.disabled
ln -s /dev/null /etc/systemd/system/systemd-networkd.service
echo '{"reason": "poweroff"}' >/var/lib/infra-guest/state/end.json
systemd-run --quiet --on-active=1 systemctl reboot`

const repairBoot = `set -e
mount -o remount,rw --options-mode=ignore /
sed -i /no-such-type/d /etc/fstab
sed -i /pam_deny/d /etc/pam.d/sshd
rm /etc/cloud/cloud-init.disabled /etc/systemd/system/systemd-networkd.service`

// testMaintenance takes the healthy guest "web/front" through rescue mode and a failed boot. The
// guest boots twice.
func testMaintenance(t *testing.T, k *testkubectl.Kubectl) {
	ready := func(reason string) {
		t.Helper()
		eventually(t, "Ready has the reason "+reason, func() error {
			if got := k.Run(t, "get", "infra", "web", "-o", `jsonpath={.status.conditions[?(@.type=="Ready")].reason}`); got != reason {
				return fmt.Errorf("the reason is %s", got)
			}
			return nil
		})
	}
	ssh := func(command string) string { t.Helper(); return k.Run(t, "infra", "ssh", "web", "--", command) }
	awaitOutput := func(what, command, want string) {
		t.Helper()
		eventually(t, what, func() error {
			if got := k.Do(t, "", "infra", "ssh", "web", "--", command); strings.TrimSpace(got.Out) != want {
				return fmt.Errorf("got %+v, want %q", got, want)
			}
			return nil
		})
	}
	later := func(command string) { t.Helper(); ssh("systemd-run --quiet --on-active=1 " + command) }

	later("systemctl rescue")
	ready("RescueMode")
	awaitOutput("root logs in in rescue mode", "systemctl is-active rescue.target", "active")
	ssh("systemctl emergency")
	ready("EmergencyMode")
	ssh("systemctl default")
	ready("AsAsked")

	ssh(breakBoot)
	ready("EmergencyMode")
	if tree := k.Run(t, "infra", "tree", "web"); !strings.Contains(tree, "GuestBooted=False, EmergencyMode") || !strings.Contains(tree, "kubectl infra ssh") {
		t.Errorf("the tree lacks the condition or its remedy:\n%s", tree)
	}
	if got := k.Do(t, "exit\n", "infra", "ssh", "web", "-tt"); !strings.Contains(got.Out, "This guest is in emergency mode") {
		t.Errorf("the login does not report the mode: %+v", got)
	}

	// The agent also starts on a read-only root file system.
	agent := ssh("systemctl show --value -p MainPID infra-guest")
	ssh("sync; echo u >/proc/sysrq-trigger; until ! test -w /etc; do sleep 1; done; systemd-run --quiet -p DefaultDependencies=no sh -c 'sleep 5; kill -9 " + strings.TrimSpace(agent) + "'")
	awaitOutput("the agent has restarted", "test ! -e /proc/"+strings.TrimSpace(agent)+" && infra-guest log | head -1", "working")

	ssh(repairBoot)
	k.Run(t, "infra", "restart", "web", "front", "--timeout="+machineTimeout.String())
	awaitOutput("the machine boots", "systemctl is-active multi-user.target", "active")
	ready("AsAsked")
}
