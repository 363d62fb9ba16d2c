//go:build e2e

package debian

import (
	"fmt"
	"testing"
)

// The script named "contract" starts the agent and makes it trust a certificate authority. The
// script also defines shell functions that attempt a login, with either the contract's certificate
// or an ordinary key. The function "try" prints "in" on success and "out" on failure.
const contract = accounts + `
ssh-keygen -q -t ed25519 -N '' -f /test/authority
ssh-keygen -q -t ed25519 -N '' -f /test/owner
ssh-keygen -q -s /test/authority -I owner -n attempt /test/owner.pub
mkdir /test/seed
echo "public-keys: ['cert-authority,principals=\"attempt\" $(cat /test/authority.pub)']" >/test/seed/meta-data
start_agent --system
echo "[127.0.0.1]:4022 $(cat /var/lib/infra-guest/state/ssh_host_ed25519_key.pub)" >/test/known_hosts
login() { ssh -F none -p 4022 -o BatchMode=yes -o ConnectTimeout=5 -o UserKnownHostsFile=/test/known_hosts -i /test/$1 $2@127.0.0.1 "${3-echo ok}" 2>/dev/null; }
try() { [ "$(login $1 $2)" = ok ] && echo -n 'in ' || echo -n 'out '; }
`

// The guest's SSH endpoint obeys sshd_config, with one exception. The contract's certificate can
// always log in as root.
func TestSSHConfigurationKeepsTheContract(t *testing.T) {
	t.Parallel()
	// Each result lists the outcomes of four logins. The first two are "root" and "app" with the
	// certificate. The last two are the same users with the ordinary key.
	cases := []struct{ config, want string }{
		{"", "in in in in "},
		{"PermitRootLogin no", "in in out in "},
		{"PermitRootLogin forced-commands-only", "in in out in "},
		{"AllowUsers app", "in in out in "},
		{"AllowUsers ro*", "in out in out "},
		{"AllowGroups adm", "in in out in "},
		{"DenyUsers root app", "in out out out "},
		{"DenyGroups root", "in in out in "},
		{"Match User root\nPermitRootLogin no", "in in out in "},
		{"Match User app\nForceCommand false", "in out in out "},
		{"ForceCommand false", "in out out out "},
		{"AuthenticationMethods publickey,password", "in out out out "},
		{"PubkeyAuthentication no", "in out out out "},
		{"AuthorizedKeysFile none", "in in out out "},
		{"PubkeyAcceptedAlgorithms ssh-ed25519\nCASignatureAlgorithms rsa-sha2-512\nHostKeyAlgorithms rsa-sha2-512", "in in in in "},
		{"Port 2222\nHostKey /etc/ssh/ssh_host_ed25519_key\nUsePAM no", "in in in in "},
		{"NoSuchKeyword yes", "in in out out "},
	}
	steps := []string{contract}
	for _, c := range cases {
		steps = append(steps, fmt.Sprintf("echo '%s' >/etc/ssh/sshd_config.d/test.conf; try owner root; try owner app; try key root; try key app", c.config))
	}
	steps = append(steps, `rm /etc/ssh/sshd_config.d/test.conf; echo 'app - nofile 321' >/etc/security/limits.d/app.conf; login key app 'ulimit -n'`)
	got := inRoot(t, nil, steps...)[1:]
	for i, c := range cases {
		if got[i] != c.want {
			t.Errorf("%q: got %q, want %q", c.config, got[i], c.want)
		}
	}
	if limit := got[len(cases)]; limit != "321\n" {
		t.Errorf("got the limit %q, want 321 from PAM", limit)
	}
}

// If SELinux is in enforcing mode, the agent itself serves logins and applies sshd_config. The test
// only simulates that mode.
func TestLoginsUnderSELinux(t *testing.T) {
	t.Parallel()
	cases := []struct{ config, want string }{
		{"", "in in in in "},
		{"PermitRootLogin no", "in in out in "},
		{"AllowUsers root", "in out in out "},
		{"AllowGroups adm", "in in out in "},
		{"DenyGroups adm", "in out in out "},
		{"Match User app\nForceCommand false", "in out in out "},
		{"AuthorizedKeysFile none", "in in out out "},
		{"NoSuchKeyword yes", "in in out out "},
	}
	const parent = `login key app 'ps -o comm= $PPID'; `
	steps := []string{contract + `mount -t tmpfs none /sys/fs; mkdir /sys/fs/selinux`,
		`echo -n 0 >/sys/fs/selinux/enforce; ` + parent + `echo -n 1 >/sys/fs/selinux/enforce; ` + parent}
	for _, c := range cases {
		steps = append(steps, fmt.Sprintf("echo '%s' >/etc/ssh/sshd_config.d/test.conf; try owner root; try owner app; try key root; try key app", c.config))
	}
	got := inRoot(t, nil, steps...)[1:]
	if want := "sshd-session\ninfra-guest\n"; got[0] != want {
		t.Errorf("the servers in permissive and enforcing mode are %q, want %q", got[0], want)
	}
	for i, c := range cases {
		if got[i+1] != c.want {
			t.Errorf("%q: got %q, want %q", c.config, got[i+1], c.want)
		}
	}
}

// The API server signs certificates that have no start time. OpenSSH must accept such a certificate
// until it expires.
func TestCertificatesWithoutAStartTime(t *testing.T) {
	t.Parallel()
	const sign = `ssh-keygen -q -s /test/authority -I owner -n attempt -V always:%s /test/owner.pub; try owner root; `
	if got := inRoot(t, nil, contract, fmt.Sprintf(sign+sign, "+10m", "-1m"))[1]; got != "in out " {
		t.Errorf("got %q, want only the unexpired certificate to log in", got)
	}
}

// A key in the contract's sshAuthorizedKeys can log in as the default user, whether or not
// cloud-init runs again.
func TestContractKeysAdmitTheDefaultUser(t *testing.T) {
	t.Parallel()
	const configure = `echo '{"instanceId": "%s", "userData": "%s", "sshAuthorizedKeys": ["'"$(cat /test/mine.pub)"'"]}' | infra-guest configure >/dev/null
		infra-guest status --wait >/dev/null; try mine root; try mine %s; try mine app`
	got := inRoot(t, nil, cloudInit+"boot\n"+contract+"ssh-keygen -q -t ed25519 -N '' -f /test/mine",
		fmt.Sprintf(configure, "one", "", "debian"),
		"echo NoSuchKeyword >/etc/ssh/sshd_config.d/test.conf; try mine root; try mine debian; try mine app; rm /etc/ssh/sshd_config.d/test.conf",
		fmt.Sprintf(configure, "two", `#cloud-config\nuser: {name: renamed}`, "renamed"))
	for i, name := range []string{"without user data", "with the agent's own server", "with another default user"} {
		if got[i+1] != "in in out " {
			t.Errorf("%s: got %q, want the key to admit only root and the default user", name, got[i+1])
		}
	}
}

// The agent's port opens again after any change to the firewall, and other ports stay closed.
func TestFirewallKeepsTheContract(t *testing.T) {
	t.Parallel()
	firewalls := []string{
		"iptables -P INPUT DROP; iptables -P OUTPUT DROP",
		"iptables -F",
		"iptables -I INPUT -p tcp -j REJECT",
		`nft 'flush ruleset; table inet filter { chain input { type filter hook input priority 0; policy drop; }; }'`,
		"nft insert rule inet filter input drop",
	}
	// The client has its own network namespace, so that the firewall rules do not apply to it.
	steps := []string{contract + `
kill $agent; wait $agent; start_agent --system --listen :4022
unshare --net sleep 1000 & client=$!
await test ! /proc/$client/ns/net -ef /proc/self/ns/net
ip link add here type veth peer there netns $client
ip address add 192.0.2.1/24 dev here; ip link set here up
outside() { nsenter -t $client -n "$@"; }
outside sh -c 'ip address add 192.0.2.2/24 dev there; ip link set there up'
nc -lk 8080 >/dev/null & await outside nc -zw1 192.0.2.1 8080`}
	for _, firewall := range firewalls {
		steps = append(steps, firewall+`
await outside ssh -o HostName=192.0.2.1 -o ConnectTimeout=2 guest true && echo open; outside nc -zw1 192.0.2.1 8080 || echo closed`)
	}
	got := inRoot(t, nil, steps...)
	if got[0] != "" {
		t.Log(got[0])
	}
	for i, firewall := range firewalls {
		if got[i+1] != "open\nclosed\n" {
			t.Errorf("%s: got %q, want only the agent's port to be open", firewall, got[i+1])
		}
	}
}
