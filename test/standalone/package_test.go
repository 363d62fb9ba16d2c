//go:build e2e

package standalone

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// packageScript runs as root in a Debian virtual machine. The script starts a guest as a sandboxed
// process, because a nested virtual machine would take hours to boot under emulation.
const packageScript = `set -eux
echo nameserver ` + servers + ` >/etc/resolv.conf # the test image has no resolver
cp ca.crt /usr/local/share/ca-certificates/test.crt
cat ca.crt >>/etc/ssl/certs/ca-certificates.crt
dpkg --install *_1.2.3_amd64.deb
dpkg --fsys-tarfile *_1.2.3_amd64.deb | tar -xO ./usr/share/doc/infra-apiserver/LICENSE.dependencies | grep golang.org/x/crypto@
if systemctl start infra-apiserver; then exit 1; fi
infra-apiserver standalone setup dave.test --request-from dave.test --password-file password
config=/etc/infra-apiserver/standalone.yaml
echo "offer: {provider: local, requesters: [\"$(cat did)\"], images: [{name: host}]}" >>$config
systemctl enable --now infra-apiserver
infra-apiserver standalone status
for program in infra-apiserver kubectl-infra; do
  . /usr/share/bash-completion/completions/$program
  complete -p $program
done
[[ $(kubectl_complete-infra cre) = create* ]]
[ -f /usr/lib/systemd/user/infra-apiserver.service ]

systemd-run --setenv=HOME=/root --property=StandardOutput=file:/root/run.log kubectl-infra run --ttl=3h -- 'echo kept >file; echo started; exec sleep 9999'
for i in $(seq 600); do grep -qs started run.log && break; sleep 1; done
guest=$(grep -o 'einf/run-[a-z0-9]*' run.log | head -1)
sleeper=$(pgrep -xf 'sleep 9999')
check() {
  for i in $(seq 60); do [ "$(kubectl-infra ssh "$guest" -- cat file)" = kept ] && break; sleep 3; done
  [ "$i" -lt 60 ]
  [ "$(pgrep -xf 'sleep 9999')" = "$sleeper" ]
}

before=$(systemctl show --property=MainPID infra-apiserver)
dpkg --install *_1.2.4_amd64.deb
systemctl is-active infra-apiserver
[ "$(systemctl show --property=MainPID infra-apiserver)" != "$before" ]
check

dpkg --purge infra-apiserver
if systemctl is-active infra-apiserver || [ -e /usr/bin/infra-apiserver ]; then exit 1; fi
dpkg --install *_1.2.4_amd64.deb
systemctl enable --now infra-apiserver
check
echo all checks passed
`

// testPackage installs the Debian package on a system with systemd, and starts a guest. It then
// upgrades, purges and reinstalls the package. The guest must keep running throughout.
func testPackage(t *testing.T, w *world) {
	m, dave := w.newMachine(t), w.account("dave")
	w.release(t, "v1.2.4")
	for name, content := range map[string]string{"test.sh": packageScript, "password": dave.Password, "did": dave.DID} {
		require.NoError(t, os.WriteFile(filepath.Join(m.home, name), []byte(content), 0o600))
	}
	m.run(`infra-apiserver dev --guests=qemu --qemu-guests-image ` + filepath.Join(w.root, "bin", "machine", "cloud.qcow2") + ` >service.log 2>&1 &`)
	m.await("cat service.log", "\nready")
	out := m.run(`tar -c test.sh password did -C ` + w.dir + ` ca.crt -C release infra-apiserver_1.2.3_amd64.deb infra-apiserver_1.2.4_amd64.deb |
		kubectl-infra --kubeconfig .infra/admin.kubeconfig run --memory=2Gi --timeout=25m --ttl=2h -- \
		'tar -x && { bash test.sh || { journalctl -u infra-apiserver -n 50; cat run.log; exit 1; }; }'`)
	require.Contains(t, out, "all checks passed\n")
}
