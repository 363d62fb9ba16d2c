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

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// processes returns the IDs of the guest's infra-vm process and QEMU process.
func processes(t *testing.T, r *testmachine.Rented) (vm, emulator int) {
	t.Helper()
	proc := filepath.Dir(testmachine.Helpers(t, r.Dir)[0])
	vm, err := strconv.Atoi(filepath.Base(proc))
	must(t, err)
	for _, path := range names(t, "/proc/[0-9]*/status") {
		if status, _ := os.ReadFile(path); strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", vm)) { // the process may have exited
			emulator, err = strconv.Atoi(filepath.Base(filepath.Dir(path)))
			must(t, err)
			return vm, emulator
		}
	}
	t.Fatal("QEMU is not running")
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
	front, back := testmachine.Rent(t, dir, "front", w), testmachine.Rent(t, dir, "back", w)
	_, own := testmachine.PrivateServer(t)
	atHost := func(c *machinehost.Config) { c.Address = own.Addr().String() }
	p := start(t, dir, atHost)
	first := start(t, dir, atHost, func(c *machinehost.Config) { c.StopGuestsOnExit, c.ShutdownTimeout = false, 2*time.Second })
	f := testmachine.Run(t, first, front.Deployment, 1, v1alpha1.GuestRunning)
	must(t, first.Close())
	b := testmachine.Run(t, p, back.Deployment, 1, v1alpha1.GuestRunning)

	for r, g := range map[*testmachine.Rented]*provider.Guest{front: &f, back: &b} {
		vm, emulator := processes(t, r)
		id := strings.Repeat(fmt.Sprint("\t", machinehost.DefaultFirstUID+int(g.Endpoints[0].Port)), 4)
		for _, pid := range []int{vm, emulator} {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			if err != nil || !strings.Contains(string(status), "Uid:"+id+"\nGid:"+id) || !strings.Contains(string(status), "CapPrm:\t0000000000000000") {
				t.Errorf("process %d is privileged: %s, %v", pid, status, err)
			}
		}
	}

	back.Expect(&b, "echo page > /root/page && busybox httpd -p 8080 -h /root", "")
	front.Expect(&f, "wget -q -O - http://"+testmachine.Address(&b, "http")+"/page", "page")
	other, err := net.Listen("tcp", net.JoinHostPort(own.Addr().String(), "0"))
	must(t, err)
	defer other.Close() //nolint:errcheck // nothing was accepted
	front.Expect(&f, "busybox timeout 20 wget -O - http://"+other.Addr().String()+"/; true", "refused")

	// Simulate a shutdown of the host, in which systemd sends SIGTERM to every process.
	back.Expect(&b, "echo unsynced > /root/file", "")
	vm, emulator := processes(t, back)
	must(t, syscall.Kill(emulator, syscall.SIGTERM))
	must(t, syscall.Kill(vm, syscall.SIGTERM))
	back.Await(p, "a stop", stopped)
	if console := back.Read("/state/console.log"); !strings.Contains(console, "Power down") {
		t.Errorf("the machine did not shut down: %s", console)
	}
	b = testmachine.Run(t, p, back.Deployment, 2, v1alpha1.GuestRunning)
	back.Expect(&b, "cat /root/file", "unsynced")

	vm, emulator = processes(t, front)
	must(t, syscall.Kill(emulator, syscall.SIGSTOP))
	must(t, syscall.Kill(vm, syscall.SIGTERM))
	front.Await(p, "a stop of the hung machine", stopped)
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
	r, p := testmachine.Rent(t, dir, "web", w), start(t, dir)
	g := testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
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
			_, err := r.Shell(&g, "busybox dd if=/dev/urandom of=/root/"+file+" bs=1M count=4 conv=fsync")
			written <- err
		}()
		select {
		case <-notified:
		case <-time.After(testwait.Timeout):
			t.Fatal("the controller was not notified")
		}
		r.Await(p, "a pause", func(g *provider.Guest) bool {
			return g.Phase == v1alpha1.GuestLost && g.Reason == provider.CodeHostDiskFull && !g.Down
		})
		return written
	}
	written := pause("first")
	must(t, os.Remove(filler))
	r.Await(p, "a resumption", func(g *provider.Guest) bool { return g.Phase == v1alpha1.GuestRunning && g.Reason == "" })
	must(t, <-written)

	written = pause("second")
	must(t, p.Delete(t.Context(), r.Ref, 2))
	if err := <-written; err == nil {
		t.Error("the write succeeded on a full disk")
	}
	if o, err := p.Observe(t.Context(), r.Ref); err != nil || !o.Ledger.Deleted || len(testmachine.Helpers(t, dir)) > 0 {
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
	r := testmachine.Rent(t, dir, "web", v1alpha1.Workload{Image: "file://" + image + "#sha512=" + digest(t, "sha512", image), Memory: new(resource.MustParse("256Mi"))})
	p := start(t, dir, func(c *machinehost.Config) { c.ShutdownTimeout = time.Millisecond })
	testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestStarting)
	r.Await(p, "the boot loader", func(*provider.Guest) bool {
		return strings.Contains(r.Read("/state/console.log"), `starting Boot0001 "UEFI Misc Device"`)
	})
}
