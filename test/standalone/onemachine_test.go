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

// testOneMachine runs the commands of docs/one-machine.md, from an empty server to an HTTPS name, and through the loss of that server.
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

	m := w.newServer(t)
	for name, content := range blog {
		m.run(fmt.Sprintf("mkdir -p blog; cp /bin/busybox blog; printf %%s %s >blog/%s", printable.ShellQuote(content), name))
	}
	key := regexp.MustCompile(recovery.KeyPrefix + `\w+`).FindString(m.converse(setup, answers))
	require.NotEmpty(t, key)
	m.run("cd blog; " + documented("kubectl-infra deploy"))
	require.Contains(t, m.run(documented("kubectl-infra expose blog 80 --host blog.example.net --public")), blogHost+" answers over HTTPS")
	require.Equal(t, "first version\n", sh(t, visit))
	m.run("infra-apiserver standalone status")

	// The guest reaches its own name, but no other port of its machine.
	m.run(`kubectl-infra exec blog -- bash -ec 'exec 3<>/dev/tcp/` + serverAddress + `/80; printf "GET / HTTP/1.0\r\nHost: ` + blogHost + `\r\n\r\n" >&3; grep -q 308 <&3'`)
	_, err := m.do("kubectl-infra expose blog 80 --host missing.example.net --public", "")
	require.ErrorContains(t, err, "missing.example.net has no valid certificate: the name has no DNS record")
	_, err = m.do("kubectl-infra status", "")
	require.ErrorContains(t, err, "CertificateMissing")
	require.Contains(t, m.run("kubectl-infra expose"), "the certificate is missing")
	m.run("kubectl-infra expose --host missing.example.net --remove")

	require.NotContains(t, m.run(`cd blog; echo second version >index.html
		(while sleep 0.1; do `+visit+` 2>&1 || true; done >../visits) & kubectl-infra deploy >/dev/null; kill $!; cat ../visits`), "curl:")
	require.Equal(t, "second version\n", sh(t, visit))
	require.Contains(t, m.run(`cd blog; sed -i s/80:80/80:81/ compose.yaml; kubectl-infra deploy`), "at which nothing listens")
	require.NotContains(t, m.run(`kubectl-infra deploy blog --rollback`), "at which nothing listens")
	m.run(`kubectl-infra compose blog exec -T web /busybox sh -c 'echo kept >/www/posts/first'; kubectl-infra backup blog`)
	m.powerOff()
	sh(t, "ip link delete server")

	m = w.newServer(t)
	require.Contains(t, m.converse(setup, answers), "kubectl-infra recover")
	m.converse(documented("kubectl-infra recover"), map[string]string{"Recovery key": key + "\n", "switched off for good": "y"})
	m.await(visit+"/ && "+visit+"/posts/first", "second version\nkept\n")
	m.run("infra-apiserver standalone status")

	// An installation without a gateway gets one with a single command.
	m.run(`sed -i '/^gateway:/,/^[^ ]/ {/^gateway:/d; /^ /d}' /etc/infra-apiserver/standalone.yaml; systemctl restart infra-apiserver`)
	require.NotContains(t, m.run("infra-apiserver standalone status || true"), "It serves HTTPS")
	m.run("infra-apiserver standalone setup --https --start" + authority)
	require.Equal(t, "second version\n", sh(t, visit))
}

// newServer returns a machine at serverAddress.
func (*world) newServer(t *testing.T) *machine {
	m := newNamespace(t)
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
	ctx, cancel := context.WithTimeout(m.Context(), 4*time.Minute)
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
