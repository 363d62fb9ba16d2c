//go:build e2e

package debian

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
)

// machineTimeout limits each wait for an emulated machine.
const machineTimeout = 25 * time.Minute

const manifest = `
apiVersion: socialweb.computer/v1alpha1
kind: Infra
metadata: {name: web}
spec:
  private: true
  secrets: [{contract: front, secretRef: {name: front}}]
  contracts:
  - name: front
    state: Requested
    vmReadyTimeoutSec: 1200
    ports: [{name: http, port: 8080}]
    userData: |
      #cloud-config
      hostname: shop
      users:
      - {name: deploy, shell: /bin/bash, sudo: "ALL=(ALL) NOPASSWD:ALL"}
      apt:
        sources:
          shop: {source: "deb [trusted=yes] %s ./"}
      packages: [shop]
      swap: {filename: /swapfile, size: 64M}
      write_files:
      - path: /etc/ssh/sshd_config.d/10-hardening.conf
        content: |
          PermitRootLogin no
          PasswordAuthentication no
          AllowUsers deploy
      - path: /etc/systemd/system/shop.service
        content: |
          [Service]
          User=deploy
          ExecStart=/usr/bin/python3 -m http.server --directory /srv/shop 8080
          [Install]
          WantedBy=multi-user.target
      bootcmd:
      - echo boot >>/var/tmp/history
      runcmd:
      - echo run >>/var/tmp/history
      - ufw allow 22/tcp
      - ufw allow 8080/tcp
      - ufw --force enable
      - systemctl restart ssh
      - systemctl enable --now shop
      - echo "the token is $(cat /run/secrets/infra/token)"
`

const (
	page  = "Welcome to the shop\n"
	token = "correct horse"
)

// The test rents a Debian 13 machine through the market. The machine applies an ordinary
// cloud-config, accepts plain ssh and serves its port. It still works after it is stopped and
// started. It can also be repaired in emergency mode and in rescue mode.
func TestMachineFromTheMarket(t *testing.T) {
	t.Parallel()
	repository, address := serveRepository(t)
	k := startDev(t, "--guests=qemu", "--qemu-guests-image="+bin(t, "machine/cloud.qcow2"), "--qemu-guests-reach="+address+"/32")
	k.RunIn(t, fmt.Sprintf(manifest, repository), "apply", "-f", "-")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(k.Do(t, "", "get", "infra,computecontracts,manageddeployments", "-o", "yaml").Out)
		}
		k.Run(t, "delete", "infra", "web")
	})
	get := func(path string) string { return k.Run(t, "get", "infra", "web", "-o", "jsonpath="+path) }
	var configured string
	eventually(t, "the user data finishes", func() error {
		if configured = get(`{.status.conditions[?(@.type=="ContractsConfigured")].status}`); configured == "" {
			return fmt.Errorf("the conditions are %s", get("{.status.conditions}"))
		}
		return nil
	})
	log := k.Run(t, "infra", "logs", "web", "front")
	if configured != "True" {
		t.Fatalf("the user data failed:\n%s", log)
	}
	if !strings.Contains(log, "Setting up shop") || !strings.Contains(log, "the token is ***") || strings.Contains(log, token) {
		t.Errorf("the log lacks cloud-init's output or does not hide the Secret:\n%s", log)
	}

	config := filepath.Join(t.TempDir(), "config")
	k.Run(t, "infra", "ssh-config", "--file", config)
	ssh := func(user, command string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "ssh", "-F", config, "-o", "BatchMode=yes", "-o", "ConnectTimeout=120", user+"@front.web.infra", command)
		var stderr strings.Builder
		cmd.Env, cmd.Stderr = k.Command(t.Context()).Env, &stderr
		out, err := cmd.Output()
		if err != nil {
			return "", fmt.Errorf("ssh %s: %w: %s%s", command, err, out, stderr.String())
		}
		return string(out), nil
	}
	expect := func(user, command, want string) {
		t.Helper()
		if got, err := ssh(user, command); got != want {
			t.Errorf("%s: got %q, %v, want %q", command, got, err, want)
		}
	}
	service := func() error {
		const endpoint = `.status.guests[0].endpoints[?(@.name=="http")]`
		return answers("http://" + get("{"+endpoint+".address}:{"+endpoint+".port}"))
	}
	check := func(history string) {
		t.Helper()
		eventually(t, "the service answers", service)
		eventually(t, "the user logs in", func() error { _, err := ssh("deploy", "true"); return err })
		expect("deploy", "hostname; id -u; sudo id -u; sudo swapon --show=NAME --noheadings; sudo ufw status | head -1; cat /var/tmp/history; "+
			"systemctl --user show-environment | grep ^USER=; grep -c /session- /proc/self/cgroup",
			"shop\n1000\n0\n/swapfile\nStatus: active\n"+history+"USER=deploy\n1\n")
		expect("root", "cat /run/secrets/infra/token", token)
	}
	check("boot\nrun\n")

	expect("root", earlierUnits, "")
	k.Run(t, "infra", "stop", "web", "front")
	if _, err := ssh("deploy", "true"); err == nil {
		t.Error("the stopped machine accepts a login")
	}
	k.Run(t, "infra", "start", "web", "front")
	check("boot\nrun\nboot\n")

	expect("root", `echo '{"instanceId": "job", "userData": "#cloud-config\nruncmd: [echo working, exit 7]"}' | infra-guest configure >/dev/null; `+
		`infra-guest status --wait | grep -o '"exitCode":[0-9]*'; infra-guest log`,
		"\"exitCode\":7\nworking\ninfra-guest: runcmd[1], line 2, failed with exit code 7\n")

	testMaintenance(t, k)
	eventually(t, "the service answers after the repair", service)
}

func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	var last error
	if wait.PollUntilContextTimeout(t.Context(), 3*time.Second, machineTimeout, true, func(context.Context) (bool, error) {
		last = check()
		return last == nil, nil
	}) != nil {
		t.Fatalf("timed out before %s: %v", what, last)
	}
	t.Log(time.Now().Format(time.TimeOnly), what)
}

func answers(url string) error {
	response, err := (&http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}).Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // only read
	if body, err := io.ReadAll(response.Body); err != nil || string(body) != page {
		return fmt.Errorf("got %q, %w", body, err)
	}
	return nil
}

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// serveRepository serves an apt repository with a package named "shop". It listens on a
// non-loopback address, because a virtual machine cannot reach this host's loopback interface.
func serveRepository(t *testing.T) (url, address string) {
	t.Helper()
	const control = "Package: shop\nVersion: 1\nArchitecture: all\nMaintainer: Test <test@example.com>\nDescription: a page\n"
	source, dir := t.TempDir(), t.TempDir()
	writeFiles(t, source, map[string]string{"DEBIAN/control": control, "srv/shop/index.html": page})
	if out, err := exec.Command("dpkg-deb", "--build", source, filepath.Join(dir, "shop.deb")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	deb, err := os.ReadFile(filepath.Join(dir, "shop.deb"))
	if err != nil {
		t.Fatal(err)
	}
	writeFiles(t, dir, map[string]string{"Packages": fmt.Sprintf("%sFilename: shop.deb\nSize: %d\nSHA256: %x\n", control, len(deb), sha256.Sum256(deb))})

	own, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range own {
		ip := a.(*net.IPNet).IP
		if ip.To4() == nil || ip.IsLoopback() {
			continue
		}
		listener, err := net.Listen("tcp", net.JoinHostPort(ip.String(), "0"))
		if err != nil {
			t.Fatal(err)
		}
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.FileServer(http.Dir(dir))}}
		server.Start()
		t.Cleanup(server.Close)
		return server.URL, ip.String()
	}
	t.Fatal("this host has only loopback addresses")
	return "", ""
}

// startDev starts the dev server with a Secret named "front", and returns a kubectl that has the
// plugin.
func startDev(t *testing.T, args ...string) *testkubectl.Kubectl {
	t.Helper()
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"secrets/front/token": token})
	program := bin(t, "infra-apiserver")
	cmd := exec.Command(program, append([]string{"dev", "--data-dir", dir, "--secure-port", "0", "--pds-port", "0"}, args...)...)
	var out testbinary.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the test stops it
		close(ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		<-ended
		if t.Failed() {
			t.Log(out.String())
		}
	})
	eventually(t, "the dev server is ready", func() error {
		select {
		case <-ended:
			t.Fatal("the dev server exited")
		default:
		}
		if !strings.Contains("\n"+out.String(), "\nready ") {
			return fmt.Errorf("its output is %q", out.String())
		}
		return nil
	})
	return testkubectl.New(t, filepath.Join(dir, "admin.kubeconfig")).With("PATH=" + filepath.Dir(program) + ":" + os.Getenv("PATH"))
}
