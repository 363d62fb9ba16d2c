//go:build linux

package agent_test

import (
	"bytes"
	"context"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testleak.Main(m)
}

// apply configures a guest and returns its result and log.
func apply(t *testing.T, c *client.Client, configuration guest.Configuration) (*guest.Status, string) {
	t.Helper()
	if configuration.InstanceID == "" {
		configuration.InstanceID = "i-1"
	}
	if _, err := c.Configure(t.Context(), configuration); err != nil {
		t.Fatal(err)
	}
	return result(t, c)
}

func result(t *testing.T, c *client.Client) (*guest.Status, string) {
	t.Helper()
	var log bytes.Buffer
	if err := c.Follow(t.Context(), &log); err != nil {
		t.Fatal(err)
	}
	status, err := c.Wait(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return status, log.String()
}

// run runs a command in the guest and returns its output.
func run(t *testing.T, g *testguest.Guest, user, command string) string {
	t.Helper()
	out, err := g.OpenSSH(t, user, nil).Command("ssh", "guest", command).CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v: %s", command, err, out)
	}
	return string(out)
}

// The agent applies the common cloud-config keys in cloud-init's order, and reports the first
// failed command.
func TestCommonCloudConfig(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	authority := strings.TrimSpace(string(authorized(g)))
	status, log := apply(t, g.Dial(t), guest.Configuration{Hostname: "other", UserData: `#cloud-config
fqdn: web.example.com
timezone: Europe/Berlin
groups: [crew: [root]]
users:
- name: deploy
  groups: crew
  sudo: ALL=(ALL) NOPASSWD:ALL
  ssh_authorized_keys: ['cert-authority,principals="` + testguest.Principal + `" ` + authority + `']
write_files:
- {path: /srv/site/index.html, content: "hi\n", permissions: 0640}
- {path: /srv/site/index.html, content: "there\n", append: true, permissions: '640'}
- {path: /srv/late, content: x, owner: 'deploy:crew', defer: true}
packages: [bash]
bootcmd: [test ! -e /srv/site]
runcmd:
- cd /srv/site; WORD=variables
- echo $WORD and $PWD last
- [sh, -c, "exit 3"]
- 'false'
- id deploy
- sudo -E WORD=become -u root sh -c 'echo $WORD root'
final_message: done after $UPTIME seconds
swap: {}
`})
	if status.Phase != guest.Failed || status.ExitCode == nil || *status.ExitCode != 3 || status.Message != "runcmd[2], line 19, failed with exit code 3" ||
		!slices.Equal(status.Unsupported, []string{"swap"}) {
		t.Errorf("status = %+v, want Failed with exit code 3 from runcmd[2], and swap unsupported", status)
	}
	for _, want := range []string{"variables and /srv/site last", "runcmd[3], line 20, failed with exit code 1", "(crew)", "become root", "done after "} {
		if !strings.Contains(log, want) {
			t.Errorf("log lacks %q: %s", want, log)
		}
	}
	user, group := "deploy", "crew"
	if os.Geteuid() != 0 { // a guest that an unprivileged user starts has only one user ID
		user, group = "root", "root"
	}
	if out := run(t, g, "root", "hostname; hostname -f; cat /srv/site/index.html; stat -c '%a %U:%G' /srv/site/index.html /srv/late; date +%Z; cat /etc/sudoers.d/90-deploy"); !strings.HasPrefix(out,
		"web\nweb.example.com\nhi\nthere\n640 root:root\n644 "+user+":"+group+"\nCE") || !strings.HasSuffix(out, "deploy ALL=(ALL) NOPASSWD:ALL\n") {
		t.Errorf("output = %q, want the configured hostname, files, time zone and sudo rule", out)
	}
	if out := run(t, g, "deploy", "whoami; pwd; touch x; stat -c %U x; infra-guest status 2>&1 || true"); !strings.HasPrefix(out, user+"\n/home/deploy\n"+user+"\n") || strings.Contains(out, "permission denied") == (user == "root") {
		t.Errorf("output as deploy = %q, want user %s in /home/deploy, with access to the agent only as root", out, user)
	}
	if out, err := g.OpenSSH(t, "deploy", nil).Command("sftp", "guest:/srv/site/index.html", "/dev/null").CombinedOutput(); (err == nil) != (user == "root") {
		t.Errorf("sftp download of root's file as %s returned %v, want success only for root: %s", user, err, out)
	}
}

// The PATH of the user who starts a guest can name directories that the guest does not have.
func TestSetupDoesNotUseTheHostsPath(t *testing.T) {
	g := testguest.New(t, nil)
	t.Setenv("PATH", t.TempDir())
	g.Start(t)
	status, log := apply(t, g.Dial(t), guest.Configuration{UserData: "#cloud-config\npackages: [bash]\n"})
	if status.Phase != guest.Done {
		t.Errorf("status = %+v, want Done: %s", status, log)
	}
}

func authorized(g *testguest.Guest) []byte { return testguest.Line(g.Authority) }

// Invalid user data fails with an explanation, and the valid keys and secrets are still applied.
func TestInvalidUserData(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	key := testguest.NewKey(t)
	c := g.Dial(t)
	status, _ := apply(t, c, guest.Configuration{
		Hostname: "no name", UserData: "#include\nhttps://example.com", Secrets: map[string][]byte{"a": []byte("secret-a")},
		SSHAuthorizedKeys: []string{string(testguest.Line(key)), `from="*" ` + string(testguest.Line(testguest.NewKey(t)))},
	})
	if status.Phase != guest.Failed || status.ExitCode != nil || !strings.Contains(status.Message, "#include is not supported") || !slices.Equal(status.Unsupported, []string{"hostname", "sshAuthorizedKeys[1]"}) {
		t.Errorf("status = %+v, want Failed because of #include, with the hostname and the second key unsupported", status)
	}
	if out := run(t, g, "root", "hostname; cat /run/secrets/infra/a; stat -c %a /run/secrets/infra /run/secrets/infra/a"); out != "box\nsecret-a700\n400\n" {
		t.Errorf("output = %q, want the unchanged hostname and a secret that only root can read", out)
	}
	as, err := client.Dial(t.Context(), client.Config{Endpoint: g.Address, HostKeys: []string{g.HostKey(t)}, Signer: key})
	if err != nil {
		t.Fatal(err)
	}
	_ = as.Close()
}

// The user data prints a secret. The secret must not appear in the user data's log, the status, the
// agent's own log or the log files.
func TestSecrets(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	const secret = "correct horse battery"
	status, log := apply(t, g.Dial(t), guest.Configuration{
		UserData: "#!/bin/sh\nset -x\ncat /run/secrets/infra/token\necho \"$(cat /run/secrets/infra/token)\"\nexit 1", Secrets: map[string][]byte{"token": []byte(secret + "\n")},
	})
	if strings.Contains(log, secret) || strings.Count(log, "***") < 2 || strings.Contains(status.Message, secret) {
		t.Errorf("log = %q, status = %+v, want the secret masked", log, status)
	}
	if strings.Contains(g.Log.String(), secret) {
		t.Error("the agent's own log contains the secret")
	}
	logs, err := filepath.Glob(filepath.Join(g.Dir, "state", "instances", "*", "log", "*"))
	if err != nil || len(logs) == 0 {
		t.Fatal(logs, err)
	}
	for _, file := range logs {
		if data, err := os.ReadFile(file); err != nil || bytes.Contains(data, []byte(secret)) {
			t.Errorf("%s contains the secret or cannot be read: %v", file, err)
		}
	}
}

// If the provider's seed contains user data, the agent applies it without waiting for a client.
func TestSeed(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, map[string]string{"user-data": "#!/bin/sh\necho from the seed"})
	status, log := result(t, g.Dial(t))
	if status.Phase != guest.Done || status.InstanceID != "seed" || log != "from the seed\n" {
		t.Errorf("status = %+v, log = %q, want Done with the output of the seed's script", status, log)
	}
}

// The guest is killed while runcmd is running. After the restart, the agent must report the
// interruption, and must not repeat runcmd.
func TestInterruptedCommandIsNotRetried(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	c := g.Dial(t)
	if _, err := c.Configure(t.Context(), guest.Configuration{
		InstanceID: "i-1", Hostname: "kept", Secrets: map[string][]byte{"token": []byte("x")},
		UserData: "#cloud-config\nwrite_files: [{path: /srv/a, content: a, append: true}]\nruncmd: [echo begun >>/srv/runs; sleep 1000]\nfinal_message: never",
	}); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "runcmd has started", func() error {
		_, err := os.Stat(filepath.Join(g.Dir, "disk", "srv", "runs"))
		return err
	})
	key := g.HostKey(t)
	g.Kill()
	for range 2 {
		g.Start(t)
		if g.HostKey(t) != key {
			t.Error("the host key changed after a restart")
		}
		status, log := result(t, g.Dial(t))
		if status.Phase != guest.Failed || status.ExitCode != nil || !strings.Contains(status.Message, "the guest stopped while runcmd was running; that step is not retried") || strings.Contains(log, "never") {
			t.Errorf("status = %+v, log = %q, want Failed because runcmd was interrupted, and no final message", status, log)
		}
		if out := run(t, g, "root", "cat /srv/a /srv/runs /run/secrets/infra/token; hostname"); out != "abegun\nxkept\n" {
			t.Errorf("output = %q, want each step applied once, and the secret and the hostname restored", out)
		}
		g.Stop()
		if end := g.End(t); end != nil {
			t.Errorf("termination status = %+v, want none after a stop", end)
		}
	}
}

// User data can reboot the guest. After the reboot, the agent continues with the next step.
func TestReboot(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	c := g.Dial(t)
	if _, err := c.Configure(t.Context(), guest.Configuration{
		InstanceID: "i-1", UserData: "#cloud-config\nruncmd: [echo one, reboot, sleep 1000]\nfinal_message: two\n",
	}); err != nil {
		t.Fatal(err)
	}
	if code := g.Wait(t); code != 0 || g.End(t) != nil {
		t.Errorf("exit code = %d, termination status = %+v, want 0 and none", code, g.End(t))
	}
	g.Start(t)
	status, log := result(t, g.Dial(t))
	if status.Phase != guest.Done || status.ExitCode == nil || *status.ExitCode != 0 || log != "one\ninfra-guest: two\n" {
		t.Errorf("status = %+v, log = %q, want Done with the output from before and after the reboot", status, log)
	}
}

// The user data powers the guest off. The agent must delay the power-off until the requester has
// fetched the result. It must also record the exit code.
func TestPowerOff(t *testing.T) {
	t.Parallel()
	for name, userData := range map[string]string{
		"command":     "#!/bin/sh\npoweroff\nexit 4",
		"power_state": "#cloud-config\nruncmd: [exit 4]\npower_state: {mode: poweroff, condition: 'true'}\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := testguest.Start(t, nil)
			c := g.Dial(t)
			status, _ := apply(t, c, guest.Configuration{UserData: userData})
			if status.ExitCode == nil || *status.ExitCode != 4 {
				t.Errorf("status = %+v, want exit code 4", status)
			}
			if err := c.Acknowledge(t.Context()); err != nil {
				t.Error(err)
			}
			if code := g.Wait(t); code != 0 {
				t.Errorf("the agent's exit code = %d, want 0", code)
			}
			if end := g.End(t); end == nil || end.Reason != guest.ReasonPowerOff || end.ExitCode == nil || *end.ExitCode != 4 {
				t.Errorf("termination status = %+v, want a power-off with exit code 4", end)
			}
		})
	}
}

// The shutdown command powers off a guest even while a user is logged in. An unconfigured guest
// records no exit code.
func TestManualPowerOff(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	login := g.OpenSSH(t, "root", nil).Command("ssh", "-tt", "guest")
	if err := login.Start(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	waiting := make(chan error, 1)
	c := g.Dial(t)
	go func() {
		_, err := c.Wait(ctx)
		waiting <- err
	}()
	run(t, g, "root", "shutdown +5 && shutdown -c && shutdown -h now")
	if code := g.Wait(t); code != 0 {
		t.Errorf("the agent's exit code = %d, want 0", code)
	}
	_ = login.Wait() // fails because the shutdown ended the session
	if err := <-waiting; err == nil {
		t.Error("Wait succeeded, want an error because the guest has no user data")
	}
	if end := g.End(t); end == nil || end.ExitCode != nil {
		t.Errorf("termination status = %+v, want a power-off without an exit code", end)
	}
}

// If the provider's seed contains a host key, the guest uses it instead of its own generated key.
func TestGivenHostKey(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	own := g.HostKey(t)
	g.Stop()
	signer, key := testguest.NewKeyPair(t)
	block, err := ssh.MarshalPrivateKey(key, "")
	if err != nil {
		t.Fatal(err)
	}
	g.Seed(t, guest.HostKeyFile, string(pem.EncodeToMemory(block)))
	g.Start(t)
	if got, want := g.HostKey(t), strings.TrimSpace(string(testguest.Line(signer))); got != want || got == own {
		t.Errorf("host key = %s, want %s", got, want)
	}
	g.Dial(t)
}
