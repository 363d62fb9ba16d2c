//go:build e2e

package standalone

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testpebble"
)

// These scripts run as root in a Debian virtual machine without KVM. The guest in it is a container.
const (
	packageFunctions = `set -eux
echo nameserver ` + servers + ` >/etc/resolv.conf # the test image has no resolver
guest() { kubectl-infra ssh web -- "$@"; }
redis() { guest "exec 3<>/dev/tcp/127.0.0.1/6379; printf '$1\r\nQUIT\r\n' >&3; cat <&3"; }
started() { guest 'stat -c %i /run/systemd/private; systemctl show --property=MainPID docker'; }
# The status command waits only five seconds, which an emulated machine can exceed right after a start.
healthy() {
  for i in $(seq 10); do infra-apiserver standalone status >status && return; cat status; sleep 10; done
  return 1
}
recorded() {
  for i in $(seq 40); do
    [ "$(kubectl-infra delete web --dry-run 2>&1 | grep -c 'disable --now infra-update@web.timer')" = $1 ] && return; sleep 3
  done
  return 1
}
check() {
  for i in $(seq 100); do redis 'GET key' | grep -q kept && return; sleep 3; done
  return 1
}
`
	installScript = packageFunctions + `
cp ca.crt /usr/local/share/ca-certificates/test.crt
cat ca.crt >>/etc/ssl/certs/ca-certificates.crt
apt-get -qq update
apt-get -qq install ./*_1.2.3_amd64.deb apparmor # The package recommends crun.
systemctl start apparmor
grep -q crun /sys/kernel/security/apparmor/profiles
grep -qw memory /sys/fs/cgroup/cgroup.controllers
[ ! -e /dev/kvm ]
dpkg --field *_1.2.3_amd64.deb Recommends | grep -x 'e2fsprogs, crun, qemu-system-x86, qemu-utils'
dpkg --fsys-tarfile *_1.2.3_amd64.deb | tar -xO ./usr/share/doc/infra-apiserver/LICENSE.dependencies | grep golang.org/x/crypto@
if systemctl start infra-apiserver; then exit 1; fi
# The answers are for own services, HTTPS, the contact address, containers, backups, notifications and the start.
printf 'y\ny\n\ny\n\n\ny\n' | script -qec "infra-apiserver standalone setup dave.test --password-file password --image $(cat image) \
  --acme-directory https://` + acmeHost + testpebble.DirectoryPath + `" | tee /dev/stderr | grep 'run as containers' >/dev/null
systemctl is-enabled infra-apiserver
healthy
grep 'serves HTTPS at' status
for program in infra-apiserver kubectl-infra; do
  . /usr/share/bash-completion/completions/$program
  complete -p $program
done
[[ $(kubectl_complete-infra cre) = create* ]]
[ -f /usr/lib/systemd/user/infra-apiserver.service ]
[ -f /usr/lib/systemd/user/infra-update-resume@.service ]
[ -z "$(systemctl list-timers --all --no-legend 'infra-update@*')" ]
systemctl enable --now infra-update@blog.timer
systemctl list-timers | grep infra-update@blog.service
if systemctl start infra-update@blog; then exit 1; fi
journalctl --sync
journalctl -u infra-update@blog | grep 'the project blog has not been deployed'
healthy
grep 'Warning: the last run of infra-update@blog.service has failed' status
kubectl-infra create web --timeout=20m
systemctl enable --now infra-update@web.timer
recorded 1
systemctl disable --now infra-update@web.timer
recorded 0
guest 'set -e; systemctl enable --now docker; [ $(docker info --format {{.Driver}}) = overlay2 ]
  docker run -d --name redis --restart always --cpus 0.5 --memory 200m --ulimit nofile=900000 --ulimit memlock=-1 -v data:/data -p 6379:6379 redis:8 \
    redis-server --save 3600 1 --protected-mode no
  [ $(cat /sys/fs/cgroup/memory.max) = 1073741824 ]; grep -qx "50000 100000" /sys/fs/cgroup/system.slice/docker-*/cpu.max
  if echo max >/sys/fs/cgroup/memory.max; then exit 1; fi'
# The host's profile for a path must not confine the guest's program at that path.
echo '/usr/bin/sha224sum {}' | apparmor_parser --replace
if sha224sum /etc/passwd; then exit 1; fi
guest 'set -e; sha224sum /etc/passwd; docker run --rm --init redis:8 redis-server --version
  if systemd-run --wait -p MemoryMax=20M tail /dev/zero; then exit 1; fi'
kubectl-infra status web 2>&1 | grep OutOfMemory
for i in $(seq 20); do redis 'SET key kept' | grep -c OK | grep -qx 2 && break; [ $i -lt 20 ]; sleep 3; done
before=$(started)

service=$(systemctl show --property=MainPID infra-apiserver)
dpkg --install *_1.2.4_amd64.deb
systemctl is-active infra-apiserver
[ "$(systemctl show --property=MainPID infra-apiserver)" != "$service" ]
check

dpkg --purge infra-apiserver
if systemctl is-active infra-apiserver || [ -e /usr/bin/infra-apiserver ]; then exit 1; fi
dpkg --install *_1.2.4_amd64.deb
systemctl enable --now infra-apiserver
check
[ "$(started)" = "$before" ]
echo all checks passed
`
	// Redis saves the key only if the host's shutdown lets the guest shut down in order.
	rebootScript = packageFunctions + `
systemctl start infra-apiserver
check
healthy
# The enabled timer has looked for an interrupted update, and the disabled one has not.
for i in $(seq 40); do journalctl -b -u infra-update-resume@blog | grep 'the last update was not confirmed' && break; [ $i -lt 40 ]; sleep 3; done
if systemctl is-active infra-update-resume@web; then exit 1; fi
# A process in the guests' common cgroup stands in for other guests, so the guest runs short below its own limit.
guests=/sys/fs/cgroup/infra-container
service=$(systemctl show --property=MainPID infra-apiserver)
mkdir $guests/others /run/others
mount -t tmpfs -o size=3G others /run/others
others=$(( $(cat $guests/memory.max) - $(awk '$1 == "anon" {print $2}' $guests/memory.stat) - (400 << 20) ))
sh -c "echo 0 >$guests/others/cgroup.procs; exec fallocate -l $others /run/others/memory"
if guest 'systemd-run --wait -p OOMScoreAdjust=1000 tail /dev/zero'; then exit 1; fi
umount /run/others
for i in $(seq 20); do kubectl-infra status 2>&1 | grep HostOutOfMemory && break; [ $i -lt 20 ]; sleep 3; done
[ "$(systemctl show --property=MainPID infra-apiserver)" = "$service" ]
check
systemctl disable infra-apiserver
infra-apiserver standalone setup | grep 'does not start at a boot'
infra-apiserver standalone setup --start
systemctl is-enabled infra-apiserver
echo all checks passed
`
)

// testPackage installs the Debian package on a system with systemd, cgroup v2 and AppArmor, which then rents a
// container from itself and runs Docker in it. The guest must keep running while the package is upgraded, purged
// and installed again, and must keep its data through a reboot of the system.
func testPackage(t *testing.T, w *world) {
	m, dave := w.newMachine(t), w.account("dave")
	w.release(t, "v1.2.4")
	const guestImage = "machine/services-installed.qcow2"
	image := w.serveFile(t, guestImage) + "/debian.qcow2#sha256=" + sh(t, `sha256sum "$1" | head -c 64`, filepath.Join(w.root, "bin", guestImage))
	for name, content := range map[string]string{"install.sh": installScript, "reboot.sh": rebootScript, "password": dave.Password, "image": image} {
		require.NoError(t, os.WriteFile(filepath.Join(m.home, name), []byte(content), 0o600))
	}
	m.run(`infra-apiserver dev --guests=qemu --qemu-guests-image ` + filepath.Join(w.root, "bin", "machine", "services-bare.qcow2") + ` >service.log 2>&1 &`)
	m.await("cat service.log", "\nready")
	const plugin = "kubectl-infra --kubeconfig .infra/admin.kubeconfig "
	m.run(plugin + `create host --memory=3Gi --storage=20Gi --timeout=25m
		tar -c install.sh reboot.sh password image -C ` + w.dir + ` ca.crt -C release infra-apiserver_1.2.3_amd64.deb infra-apiserver_1.2.4_amd64.deb |
		` + plugin + `ssh host -- tar -x`)
	runScript := func(name string) {
		out := m.run(plugin + `ssh host -- 'bash ` + name + ` >` + name + `.log 2>&1 || { journalctl -n 50; tail -n 30 /var/lib/infra-apiserver/container/*/*/*/guests/{*.log,*/state/console.log}; }; cat ` + name + `.log'`)
		require.Contains(t, out, "\nall checks passed\n")
	}
	runScript("install.sh")
	m.run(plugin + "restart host --timeout=25m")
	runScript("reboot.sh")
}
