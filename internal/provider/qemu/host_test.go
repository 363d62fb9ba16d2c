//go:build e2e

package qemu_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// rented is a deployment with one guest.
type rented struct {
	*provider.Deployment
	t   *testing.T
	key ssh.Signer
	// dir is the guest's directory.
	dir string
}

func rent(t *testing.T, dir, name string, w v1alpha1.Workload) *rented {
	t.Helper()
	key := testguest.NewKey(t)
	w.Name = "main"
	return &rented{t: t, key: key, dir: filepath.Join(dir, "deployments", "default", name, "guests", name+"-main-0"), Deployment: &provider.Deployment{
		Ref: provider.Ref{Workspace: "default", Name: name, Tenant: "did:web:a.example.com", Identity: name}, Generation: 1,
		Spec: &v1alpha1.ManagedDeploymentSpec{SSHAuthorizedKeys: []string{strings.TrimSpace(string(testguest.Line(key)))}, Workloads: []v1alpha1.Workload{w}},
	}}
}

// shell runs a script in the guest as root.
func (r *rented) shell(g *provider.Guest, script string) (string, error) {
	r.t.Helper()
	hostKey, _, _, _, err := ssh.ParseAuthorizedKey([]byte(g.SSHHostKeys[0]))
	must(r.t, err)
	c, err := ssh.Dial("tcp", address(g, v1alpha1.EndpointSSH), &ssh.ClientConfig{
		User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(r.key)}, HostKeyCallback: ssh.FixedHostKey(hostKey),
	})
	if err != nil {
		return "", err
	}
	defer c.Close() //nolint:errcheck // the machine may have stopped
	session, err := c.NewSession()
	if err != nil {
		return "", err
	}
	output, err := session.CombinedOutput(script)
	return string(output), err
}

// expect runs a script in the guest. It fails the test unless the script succeeds with the expected
// output.
func (r *rented) expect(g *provider.Guest, script, want string) {
	r.t.Helper()
	if got, err := r.shell(g, script); err != nil || !strings.Contains(got, want) {
		r.t.Errorf("%s: got %q, %v, want %q", script, got, err, want)
	}
}

// await observes the guest until ok returns true.
func (r *rented) await(p *supervisor.Provider, what string, ok func(*provider.Guest) bool) {
	r.t.Helper()
	testwait.Until(r.t, what, func() error {
		o, err := p.Observe(r.t.Context(), r.Ref)
		if err == nil && !ok(&o.Guests[0]) {
			err = fmt.Errorf("guest %+v; log: %s", o.Guests[0], r.read(".log"))
		}
		return err
	})
}

// read returns the content of the file at r.dir + suffix. If reading fails, it returns the text of
// the error.
func (r *rented) read(suffix string) string {
	content, err := os.ReadFile(r.dir + suffix)
	if err != nil {
		return err.Error()
	}
	return string(content)
}

// processes returns the IDs of the guest's infra-vm process and QEMU process.
func (r *rented) processes() (vm, emulator int) {
	r.t.Helper()
	proc := filepath.Dir(machines(r.t, r.dir)[0])
	vm, err := strconv.Atoi(filepath.Base(proc))
	must(r.t, err)
	for _, path := range names(r.t, "/proc/[0-9]*/status") {
		if status, _ := os.ReadFile(path); strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", vm)) { // the process may have exited
			emulator, err = strconv.Atoi(filepath.Base(filepath.Dir(path)))
			must(r.t, err)
			return vm, emulator
		}
	}
	r.t.Fatal("QEMU is not running")
	return 0, 0
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func stopped(g *provider.Guest) bool { return g.Phase == v1alpha1.GuestLost && g.Down }

// The test runs two machines on one host. They must run as different users, and must reach each
// other only on published ports. They must keep running when the controller restarts. When the host
// shuts down, they must shut down cleanly. A machine that hangs must be killed.
func TestMachinesShareAHost(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Fatal("this test switches users: run it as root")
	}
	dir, w := t.TempDir(), workload(t)
	w.Ports = []v1alpha1.WorkloadPort{{Name: "http", Port: 8080}}
	front, back := rent(t, dir, "front", w), rent(t, dir, "back", w)
	_, own := private(t)
	atHost := func(c *qemu.Config) { c.Address = own.Addr().String() }
	p := start(t, dir, atHost)
	first := start(t, dir, atHost, func(c *qemu.Config) { c.StopGuestsOnExit, c.ShutdownTimeout = false, 2*time.Second })
	f := run(t, first, front.Deployment, 1, v1alpha1.GuestRunning)
	must(t, first.Close())
	b := run(t, p, back.Deployment, 1, v1alpha1.GuestRunning)

	for r, g := range map[*rented]*provider.Guest{front: &f, back: &b} {
		vm, emulator := r.processes()
		id := strings.Repeat(fmt.Sprint("\t", qemu.DefaultFirstUID+int(g.Endpoints[0].Port)), 4)
		for _, pid := range []int{vm, emulator} {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			if err != nil || !strings.Contains(string(status), "Uid:"+id+"\nGid:"+id) || !strings.Contains(string(status), "CapPrm:\t0000000000000000") {
				t.Errorf("process %d is privileged: %s, %v", pid, status, err)
			}
		}
	}

	back.expect(&b, "echo page > /root/page && busybox httpd -p 8080 -h /root", "")
	front.expect(&f, "wget -q -O - http://"+address(&b, "http")+"/page", "page")
	other, err := net.Listen("tcp", net.JoinHostPort(own.Addr().String(), "0"))
	must(t, err)
	defer other.Close() //nolint:errcheck // nothing was accepted
	front.expect(&f, "busybox timeout 20 wget -O - http://"+other.Addr().String()+"/; true", "refused")

	// Simulate a shutdown of the host, in which systemd sends SIGTERM to every process.
	back.expect(&b, "echo unsynced > /root/file", "")
	vm, emulator := back.processes()
	must(t, syscall.Kill(emulator, syscall.SIGTERM))
	must(t, syscall.Kill(vm, syscall.SIGTERM))
	back.await(p, "a stop", stopped)
	if console := back.read("/state/console.log"); !strings.Contains(console, "Power down") {
		t.Errorf("the machine did not shut down: %s", console)
	}
	b = run(t, p, back.Deployment, 2, v1alpha1.GuestRunning)
	back.expect(&b, "cat /root/file", "unsynced")

	vm, emulator = front.processes()
	must(t, syscall.Kill(emulator, syscall.SIGSTOP))
	must(t, syscall.Kill(vm, syscall.SIGTERM))
	front.await(p, "a stop of the hung machine", stopped)
}

// When the host's disk is full, a machine must be paused without losing a write. Deleting the
// machine must free the space.
func TestAFullDisk(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=256m"); err != nil {
		t.Fatalf("this test mounts a file system: run it as root: %v", err)
	}
	t.Cleanup(func() { must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	w := workload(t)
	w.Storage = new(resource.MustParse("256Mi"))
	r, p := rent(t, dir, "web", w), start(t, dir)
	g := run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	notified := make(chan struct{}, 100)
	defer p.Notify(func(provider.Ref) { notified <- struct{}{} })()
	filler := filepath.Join(dir, "filler")
	pause := func(file string) (written chan error) {
		for len(notified) > 0 {
			<-notified
		}
		if err := exec.CommandContext(t.Context(), "dd", "if=/dev/zero", "of="+filler, "bs=1M").Run(); err == nil {
			t.Fatal("the disk is not full")
		}
		written = make(chan error, 1)
		go func() {
			_, err := r.shell(&g, "busybox dd if=/dev/urandom of=/root/"+file+" bs=1M count=4 conv=fsync")
			written <- err
		}()
		select {
		case <-notified:
		case <-time.After(testwait.Timeout):
			t.Fatal("the controller was not notified")
		}
		r.await(p, "a pause", func(g *provider.Guest) bool {
			return g.Phase == v1alpha1.GuestLost && g.Reason == provider.CodeHostDiskFull && !g.Down
		})
		return written
	}
	written := pause("first")
	must(t, os.Remove(filler))
	r.await(p, "a resumption", func(g *provider.Guest) bool { return g.Phase == v1alpha1.GuestRunning && g.Reason == "" })
	must(t, <-written)

	written = pause("second")
	must(t, p.Delete(t.Context(), r.Ref, 2))
	if err := <-written; err == nil {
		t.Error("the write succeeded on a full disk")
	}
	if o, err := p.Observe(t.Context(), r.Ref); err != nil || !o.Ledger.Deleted || len(machines(t, dir)) > 0 {
		t.Errorf("after Delete, Observe returned %+v, %v, want a Deleted ledger and no running machine", o, err)
	}
}

// In this test, the image has only an EFI system partition. The firmware must start the boot loader
// from that partition.
func TestAnImageForUEFI(t *testing.T) {
	image := filepath.Join(t.TempDir(), "image")
	script := `set -e
truncate -s 40M "$1.raw"
printf 'label: gpt\nstart=2048, size=65536, type=uefi\n' | sfdisk -q "$1.raw"
mformat -i "$1.raw@@1M" -T 65536 ::
mmd -i "$1.raw@@1M" ::EFI ::EFI/BOOT
mcopy -i "$1.raw@@1M" "$2" ::EFI/BOOT/BOOTX64.EFI
qemu-img convert -O qcow2 "$1.raw" "$1"`
	if output, err := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", image, bin(t, "machine/vmlinuz")).CombinedOutput(); err != nil {
		t.Fatalf("building the image failed: %v: %s", err, output)
	}
	dir := t.TempDir()
	r := rent(t, dir, "web", v1alpha1.Workload{Image: "file://" + image + "#sha512=" + digest(t, "sha512", image), Memory: new(resource.MustParse("256Mi"))})
	p := start(t, dir, func(c *qemu.Config) { c.ShutdownTimeout = time.Millisecond })
	run(t, p, r.Deployment, 1, v1alpha1.GuestStarting)
	r.await(p, "the boot loader", func(*provider.Guest) bool {
		return strings.Contains(r.read("/state/console.log"), `starting Boot0001 "UEFI Misc Device"`)
	})
}
