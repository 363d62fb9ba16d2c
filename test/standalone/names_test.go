//go:build e2e

package standalone

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// webUserData starts a web server on the guest's loopback interface. Each guest appends its host's
// network namespace to the data. The page shows those lines and some of the request's headers.
const webUserData = `#!/bin/sh -e
mkdir -p /srv/www && cd /srv/www
readlink /proc/self/ns/net >>hosts
echo '{{.Req.Host}} {{.Req.Header.Get "X-Forwarded-Proto"}} {{.Req.Header.Get "X-Forwarded-For"}} cookies=[{{.Req.Header.Get "Cookie"}}]' >index.html
printf '{{include "hosts"}}' >>index.html
setsid caddy file-server --templates --listen 127.0.0.1:8080 </dev/null >/root/web.log 2>&1 &
`

// TestNames runs a requester behind NAT, two hosts, and a relay with the Caddyfile from docs/names.md.
// A visitor opens a private link over HTTPS, and the guest's host then announces a drain. The visitor
// must reach the new guest with the same name, cookie and certificate.
func TestNames(t *testing.T) {
	w := newWorld(t)
	ca := w.startPebble(t)
	alice, visitor := w.newMachine(t), w.newMachine(t)
	w.startGateway(alice)
	w.startCaddy(t)
	require.NoError(t, os.WriteFile(filepath.Join(visitor.home, "root.crt"), ca.root, 0o600))
	const curl = "curl --silent --show-error --max-time 60 --cacert root.crt "
	const browse, url = curl + "--fail-with-body --location --cookie jar --cookie-jar jar ", "https://" + routedHost + "/"
	status := func(args string) string {
		return visitor.run(curl + "--output /dev/null --write-out '%{http_code}' " + args)
	}
	certificate := func() string { return visitor.run(curl + "--output /dev/null --write-out '%{certs}' " + url) }

	bob := w.newLocalHost(t, "bob")
	require.NoError(t, os.WriteFile(filepath.Join(alice.home, "web.sh"), []byte(webUserData), 0o600))
	alice.run("kubectl infra create web --data /srv/www --user-data web.sh --timeout 3m")
	link := regexp.MustCompile(regexp.QuoteMeta(url) + `\S*token=\S+`)
	exposed := alice.run("kubectl infra expose web guest 8080 --host " + routedHost)
	require.Regexp(t, link, exposed)

	// The guest must see the visitor's address instead of the forged one, and must not see the cookie.
	page := routedHost + " https " + visitor.public + ", 127.0.0.1 cookies=[]\n" + bob.run("readlink /proc/self/ns/net")
	visitor.await(browse+"'"+link.FindString(exposed)+"'", page)
	require.Equal(t, page, visitor.run(browse+"--header 'X-Forwarded-For: 192.0.2.1' "+url))
	require.Equal(t, "401", status(url), "the status without a link")
	require.Equal(t, "404", status("--cookie jar "+url+".well-known/acme-challenge/token"), "the status of a challenge")
	first := certificate()
	require.Contains(t, first, "BEGIN CERTIFICATE")
	_, err := visitor.do(curl+"https://"+unroutedHost, "")
	require.ErrorContains(t, err, "alert internal error", "the handshake for a name without a route")
	require.Regexp(t, `^(127\.0\.0\.1:\d+\n)+$`, sh(t, `ss -Hltnp4 not sport = 22 | awk '/"sshd/ {print $4}'`), "the relay's forwarded ports")

	carol := w.newLocalHost(t, "carol")
	bob.run("kubectl infra host drain --after 1h --yes")
	page += carol.run("readlink /proc/self/ns/net")
	visitor.await(browse+url, page)
	bob.await("kubectl get mdep", "No resources found")
	bob.powerOff()
	require.Equal(t, page, visitor.run(browse+url))
	require.Equal(t, first, certificate(), "the certificate after the move")
	require.Equal(t, 1, strings.Count(ca.log.String(), "Added order"), "the number of orders in:\n%s", ca.log)
	require.Equal(t, 1, strings.Count(ca.log.String(), "Issued certificate"), "the number of certificates in:\n%s", ca.log)

	// A second link works until Alice revokes it. The first link must keep working.
	shared := link.FindString(alice.run("kubectl infra share --name friend " + routedHost))
	visitor.await(curl+"--location --cookie-jar second '"+shared+"'", page)
	alice.run("kubectl infra share --revoke friend " + routedHost)
	visitor.await(curl+"--cookie second --write-out 'status %{http_code}' "+url, "status 401")
	require.Equal(t, page, visitor.run(browse+url))
}

// startGateway starts Alice's service, and forwards its gateway to a new relay as docs/names.md describes.
func (w *world) startGateway(alice *machine) {
	t := alice.T
	_, err := alice.do("infra-apiserver standalone setup alice.test --request-from bob.test,carol.test", w.account("alice").Password)
	require.NoError(t, err)
	alice.run(`ssh-keygen -q -t ed25519 -N "" -f /var/lib/infra-apiserver/relay.key`)
	newRelay(t).paste(strings.Replace(w.page(t, "hosting.md"), "THE LINE IN relay-key.pub\n", alice.run("cat /var/lib/infra-apiserver/relay.key.pub"), 1))
	config := "gateway:" + codeBlock(t, w.page(t, "names.md"), "yaml\ngateway:")
	config = regexp.MustCompile(`hostKey: .*`).ReplaceAllLiteralString(config, "hostKey: "+sh(t, "cut -d' ' -f1,2 /etc/ssh/ssh_host_ed25519_key.pub"))
	_, err = alice.do("cat >>/etc/infra-apiserver/standalone.yaml; systemctl start infra-apiserver", config)
	require.NoError(t, err)
}

// newLocalHost returns a machine that offers local guests to Alice. Its router forwards the guests'
// ports. The standalone service does not offer local guests to other accounts, so a separate controller does.
func (w *world) newLocalHost(t *testing.T, name string) *machine {
	m, tenant := w.newMachine(t), w.account("alice").DID
	m.router.run("iptables -t nat -A PREROUTING -i wan -p tcp --dport 31000:32767 -j DNAT --to-destination 192.168.1.2")
	_, err := m.do("infra-apiserver standalone setup "+name+".test --request", w.account(name).Password)
	require.NoError(t, err)
	m.run(`systemctl start infra-apiserver
		infra-controller --kubeconfig .kube/config --leader-elect=false --events=false --controllers=bidder,hosting \
			--local-guests-dir /var/lib/guests --local-guests-address 192.168.1.2 --local-guests-for ` + tenant + ` </dev/null >>service.log 2>&1 &`)
	m.run(fmt.Sprintf(`kubectl create -f - <<<'{"apiVersion": "hosting.socialweb.computer/v1alpha1", "kind": "ComputeOffer", "metadata": {"name": "local"},
		"spec": {"repoRef": {"name": "default"}, "provider": "local", "images": [{"name": "host"}], "address": %q, "requesters": [%q]}}'`, m.public, tenant))
	m.await(condition("computeoffer/local", "Ready"), `"status":"True"`)
	return m
}

// authority is an ACME server. It validates challenges through the simulated internet.
type authority struct {
	root []byte
	log  *testbinary.Buffer
}

func (w *world) startPebble(t *testing.T) authority {
	config := filepath.Join(w.dir, "pebble.json")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `{"pebble": {"listenAddress": "%s:14000", "managementListenAddress": "%[1]s:15000",
		"certificate": %q, "privateKey": %[2]q, "httpPort": 80, "tlsPort": 443}}`, servers, filepath.Join(w.dir, "servers.pem")), 0o600))
	ca := authority{log: startProgram(t, []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0"}, "pebble", "-config", config)}
	testwait.Until(t, "pebble's root certificate", func() (err error) {
		ca.root, err = exec.Command("curl", "--silent", "--fail", "--cacert", w.ca, "https://"+acmeHost+":15000/roots/0").Output()
		return err
	})
	return ca
}

// startCaddy runs the documented Caddyfile on the relay's address, with pebble as its only authority.
func (w *world) startCaddy(t *testing.T) {
	config := filepath.Join(w.dir, "Caddyfile")
	options := fmt.Sprintf("{\n\tdefault_bind %s\n\tcert_issuer acme https://%s:14000/dir", relayAddress, acmeHost)
	require.NoError(t, os.WriteFile(config, []byte(options+codeBlock(t, w.page(t, "names.md"), "caddyfile\n{")), 0o600))
	startProgram(t, []string{"SSL_CERT_FILE=" + w.ca}, "caddy", "run", "--config", config)
}

// startProgram runs a program until the test ends, and returns its output. The program gets a
// temporary home directory, and inherits no environment variables.
func startProgram(t *testing.T, env []string, name string, args ...string) *testbinary.Buffer {
	log, cmd := &testbinary.Buffer{}, exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), log, log
	cmd.Env = append([]string{"HOME=" + cmd.Dir}, env...)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the context kills it
		if t.Failed() {
			t.Logf("The log of %s:\n%s", name, log)
		}
	})
	return log
}

// codeBlock finds a code block by its language and its first characters, and returns the rest of the block.
func codeBlock(t *testing.T, page, begin string) string {
	_, block, found := strings.Cut(page, "```"+begin)
	require.True(t, found, "the page has no code block that starts with %q", begin)
	block, _, _ = strings.Cut(block, "```")
	return block
}
