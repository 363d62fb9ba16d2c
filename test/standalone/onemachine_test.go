//go:build e2e

package standalone

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/testutil/testpebble"
	"socialweb.computer/infra-apiserver/internal/testutil/tests3"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// blog is a project whose only service is built from its directory. Its volume keeps a page.
var blog = map[string]string{
	"compose.yaml": "services: {web: {build: ., ports: ['80:80'], volumes: ['posts:/www/posts'], restart: always, stop_signal: SIGKILL}}\nvolumes: {posts: {}}\n",
	"Dockerfile":   "FROM scratch\nCOPY busybox /\nCOPY index.html /www/\nCMD [\"/busybox\", \"httpd\", \"-f\", \"-h\", \"/www\"]\n",
	"index.html":   "first version\n",
}

// testOneMachine runs the commands of docs/one-machine.md on a laptop, from an empty server to an HTTPS name, and through the loss of that server.
func testOneMachine(t *testing.T, w *world) {
	bucket := tests3.Start(t)
	w.publish(t, bucketHost, bucket.Endpoint)
	page := w.page(t, "one-machine.md")
	documented := func(command string) string {
		require.Contains(t, page, "\n"+command+"\n")
		return withoutKubectl + command
	}
	// Only the simulated internet requires these flags.
	authority := " --acme-directory https://" + acmeHost + testpebble.DirectoryPath
	setup := strings.Replace(documented("sudo infra-apiserver standalone setup alice.example.com"), "alice.example.com", w.account("erin").Handle, 1) +
		authority + " --image " + filepath.Join(w.root, "bin", "machine", "services-installed.qcow2")
	answers := map[string]string{
		"Run your own services": "y", "Serve HTTPS?": "y", "Email address": "erin@example.com", "Use containers?": "y",
		"URL or directory for backups": "https://" + bucketHost + "/" + tests3.Bucket, "Access key ID": tests3.AccessKeyID,
		"Secret access key": tests3.SecretAccessKey, "URL of an ntfy topic": "", "App password": w.account("erin").Password, "Start the service now": "y",
	}
	const visit = "curl --silent --show-error --fail --location --cacert $SSL_CERT_FILE http://" + blogHost

	laptop := w.newLaptop(t, documented("export INFRA_SERVER=ssh://alice@server.example.com"))
	m := w.newServer(t, laptop)
	for name, content := range blog {
		laptop.run(fmt.Sprintf("mkdir -p blog; cp /bin/busybox blog; printf %%s %s >blog/%s", printable.ShellQuote(content), name))
	}
	key := regexp.MustCompile(recovery.KeyPrefix + `\w+`).FindString(m.converse(setup, answers))
	require.NotEmpty(t, key)
	laptop.run("cd blog; " + documented("kubectl-infra deploy"))
	require.Contains(t, laptop.run(documented("kubectl-infra expose blog 80 --host blog.example.net --public")), blogHost+" answers over HTTPS")
	require.Equal(t, "first version\n", sh(t, visit))
	m.run("infra-apiserver standalone status")

	// The guest reaches its own name, but no other port of its machine.
	laptop.run(`kubectl-infra exec blog -- bash -ec 'exec 3<>/dev/tcp/` + serverAddress + `/80; printf "GET / HTTP/1.0\r\nHost: ` + blogHost + `\r\n\r\n" >&3; grep -q 308 <&3'`)
	_, err := laptop.do("kubectl-infra expose blog 80 --host missing.example.net --public", "")
	require.ErrorContains(t, err, "missing.example.net has no valid certificate: the name has no DNS record")
	_, err = laptop.do("kubectl-infra status", "")
	require.ErrorContains(t, err, "CertificateMissing")
	require.Contains(t, laptop.run("kubectl-infra expose"), "the certificate is missing")
	laptop.run("kubectl-infra expose --host missing.example.net --remove")

	require.NotContains(t, laptop.run(`cd blog; echo second version >index.html
		(while sleep 0.1; do `+visit+` 2>&1 || true; done >../visits) & kubectl-infra deploy >/dev/null; kill $!; cat ../visits`), "curl:")
	require.Equal(t, "second version\n", sh(t, visit))
	require.Contains(t, laptop.run(`cd blog; sed -i s/80:80/80:81/ compose.yaml; kubectl-infra deploy`), "at which nothing listens")
	require.NotContains(t, laptop.run(`kubectl-infra deploy blog --rollback`), "at which nothing listens")
	laptop.run(`for name in wiki shop; do cp -r blog $name; (cd $name; sed -i s/80:81/80:80/ compose.yaml; kubectl-infra deploy); done`)
	laptop.run(documented("kubectl-infra resize blog --memory 2Gi") + " --yes")
	escapeFullDisk(t, m, laptop, documented("sudo rm /var/lib/infra-apiserver/reserve-for-guests"))
	const eachProject = "for name in blog wiki shop; do kubectl-infra compose $name exec -T web /busybox "
	laptop.run(eachProject + `sh -c "echo kept in $name >/www/posts/first"; done`)
	// The backups move to another prefix although the SSH session ends while the service is stopped.
	answers["URL or directory for backups"] += "/moved"
	m.run(fmt.Sprintf(`AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s setsid --wait sh -c '
infra-apiserver standalone setup --backups %s 2>&1 | { sed "/is stopped/q"; kill -HUP 0; }' || true`, tests3.AccessKeyID, tests3.SecretAccessKey, answers["URL or directory for backups"]))
	m.await("infra-apiserver standalone status", "/moved")
	laptop.run("for name in blog wiki shop; do kubectl-infra backup $name; done")
	m.powerOff()
	sh(t, "ip link delete server")

	m = w.newServer(t, laptop)
	require.Contains(t, m.converse(setup, answers), "kubectl-infra recover")
	laptop.converse(documented("kubectl-infra recover"), map[string]string{"Recovery key": key + "\n", "switched off for good": "y"})
	laptop.await(visit+"/ && "+visit+"/posts/first", "second version\nkept in blog\n")
	laptop.await(eachProject+"cat /www/posts/first; done", "kept in blog\nkept in wiki\nkept in shop\n")
	m.run("infra-apiserver standalone status")

	// An installation without a gateway gets one with a single command.
	m.run(`sed -i '/^gateway:/,/^[^ ]/ {/^gateway:/d; /^ /d}' /etc/infra-apiserver/standalone.yaml; systemctl restart infra-apiserver`)
	require.NotContains(t, m.run("infra-apiserver standalone status || true"), "It serves HTTPS")
	m.run("infra-apiserver standalone setup --https --start" + authority)
	require.Equal(t, "second version\n", sh(t, visit))
}

// escapeFullDisk lets a guest fill the server's disk, and frees it without deleting anything but that guest's file.
func escapeFullDisk(t *testing.T, server, laptop *machine, useReserve string) {
	const status = "kubectl-infra status || true"
	const free = "$(df -m --output=avail /var/lib | tail -1)"
	leave := func(mib int) string {
		return fmt.Sprintf(`fallocate -l $((%s - %d))M $(mktemp /var/lib/filler.XXXX)`, free, mib)
	}
	server.run(leave(4000))
	laptop.await(status, "HostDiskAlmostFull")
	// The spare disk and the kept disk of the resize give way first.
	server.await(leave(900)+"; sleep 6; test "+free+" -lt 1024", "")
	laptop.await(status, "reserve-for-guests")
	_, err := laptop.do("kubectl-infra create fourth", "")
	require.ErrorContains(t, err, "your own offer cannot start the guest")
	_, err = laptop.do("cp -r wiki fourth; cd fourth; kubectl-infra deploy", "")
	require.ErrorContains(t, err, "your own offer cannot start the guest")
	laptop.run("kubectl-infra exec wiki -- systemd-run --on-active=2 --timer-property=AccuracySec=1 dd if=/dev/urandom of=/root/large bs=1M count=700 oflag=dsync")
	laptop.await(status, "3 hosted guests")
	_, err = laptop.do("kubectl-infra status blog", "")
	require.ErrorContains(t, err, "reserve-for-guests")
	require.NotRegexp(t, "memory|HostDiskAlmostFull", err.Error())
	laptop.await("kubectl-infra list blog >list && ! grep Running list", "")
	server.run(useReserve)
	laptop.await("kubectl-infra exec wiki -- sh -c '! pidof dd && rm /root/large && sync'", "")
	server.await("test "+free+" -gt 1700", "")
	server.run("rm /var/lib/filler.*")
	server.await("ls /var/lib/infra-apiserver", "reserve-for-guests")
	laptop.await("kubectl-infra status", "")
}

// newLaptop returns a machine that reaches only the server's ports 22, 80 and 443. The script sets its environment.
func (w *world) newLaptop(t *testing.T, environment string) *machine {
	m := w.newMachine(t)
	m.router.run(`for port in 22 80 443; do iptables -A FORWARD -p tcp --dport $port -j ACCEPT; done; iptables -A FORWARD -d ` + serverAddress + ` -j DROP`)
	m.run(`ssh-keygen -q -t ed25519 -N '' -f key
printf '%s\n' 'Host server.example.com' 'Hostname ` + serverAddress + `' "IdentityFile $HOME/key" "UserKnownHostsFile $HOME/known_hosts" >ssh_config
mount --bind ssh_config /etc/ssh/ssh_config`)
	m.profile = strings.NewReplacer(withoutKubectl, "", "alice@", "root@").Replace(environment) + "\n"
	return m
}

// newServer returns a machine at serverAddress with a disk of 40 GB, to which the laptop can log in.
func (*world) newServer(t *testing.T, laptop *machine) *machine {
	m := newNamespace(t)
	m.run(`truncate --size 40GB .disk; mkfs.ext4 -q .disk; mount -o loop .disk /var/lib
mkdir -p /run/sshd; ssh-keygen -q -t ed25519 -N '' -f host-key; echo "` + serverAddress + ` $(cat host-key.pub)" >` + laptop.home + `/known_hosts
/usr/sbin/sshd -f /dev/null -h "$HOME/host-key" -oPidFile=none -oStrictModes=no -oUsePAM=yes -oDisableForwarding=yes \
-oAuthorizedKeysFile=` + laptop.home + `/key.pub "-oSetEnv=HOME=$HOME PATH=$PATH"`)
	sh(t, `ip link add server type veth peer eth0 netns $1; ip address add 11.0.200.1/24 dev server; ip link set server up`, m.pid)
	m.run(`ip address add ` + serverAddress + `/24 dev eth0; ip link set eth0 up; ip route add default via 11.0.200.1`)
	t.Cleanup(func() {
		if log, err := os.ReadFile(filepath.Join(m.home, "service.log")); err == nil && t.Failed() {
			t.Logf("The service's log:\n%s", log)
		}
		m.signalAll("KILL")
	})
	return m
}

// converse runs a script at a terminal, and answers each question that contains a key of answers. It returns the output.
func (m *machine) converse(script string, answers map[string]string) string {
	m.Helper()
	ctx, cancel := context.WithTimeout(m.Context(), 12*time.Minute)
	defer cancel()
	cmd := m.command(ctx, "trap '' HUP; "+script)
	terminal, err := pty.Start(cmd)
	require.NoError(m, err)
	defer terminal.Close() //nolint:errcheck // the script has ended
	var output, line string
	for reader := bufio.NewReader(terminal); err == nil; {
		var next byte
		if next, err = reader.ReadByte(); next == '\n' {
			output, line = output+line+"\n", ""
			continue
		}
		line += string(next)
		if !strings.HasSuffix(line, ": ") {
			continue
		}
		for question, answer := range answers {
			if strings.Contains(line, question) {
				_, err = terminal.WriteString(answer + "\n")
				output, line = output+line, ""
			}
		}
	}
	m.Log(output + line)
	require.NoError(m, cmd.Wait())
	return output
}
