//go:build e2e

package vm

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// tool runs a program with an input and returns its output.
func tool(t *testing.T, input, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	var stderr strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s%s", program, err, output, &stderr)
	}
	return string(output)
}

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestCloudSeed checks that each start of a machine writes a new cloud-init seed disk. The disk
// must be valid according to mtools and dosfstools.
func TestCloudSeed(t *testing.T) {
	dir := t.TempDir()
	agent, seed := filepath.Join(dir, "agent"), filepath.Join(dir, seedDisk)
	read := func(name string) string { return tool(t, "", "mtype", "-i", seed+"@@1M", "::"+name) }
	for _, size := range []int{5*clusterSize + 1, clusterSize, 0} {
		content := make([]byte, size)
		rand.Read(content)
		write(t, agent, string(content))
		write(t, filepath.Join(dir, "seed", "meta-data"), fmt.Sprint(size))
		if err := new(Machine).makeCloudSeed(dir, agent); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]string{"infra-guest": string(content), "meta-data": fmt.Sprint(size), "user-data": userData} {
			if got := read(name); got != want {
				t.Errorf("size %d: %s contains %.80q, want %.80q", size, name, got, want)
			}
		}
		tool(t, "", "dd", "if="+seed, "of="+seed+".volume", "bs=1M", "skip=1", "conv=sparse")
		tool(t, "", "fsck.vfat", "-n", seed+".volume")
	}
	if got := read("network-config"); !strings.Contains(got, "gateway: 192.168.127.1, dns_nameservers: [192.168.127.1]") {
		t.Errorf("network-config = %s, want the gateway as router and nameserver", got)
	}
	write(t, filepath.Join(dir, legacyNetworkConfig), "as before")
	if err := new(Machine).makeCloudSeed(dir, agent); err != nil || read("network-config") != "as before" {
		t.Errorf("the network of an existing machine has changed: %v", err)
	}
}

func TestOnlyImagesWithoutBIOSBootCodeGetUEFI(t *testing.T) {
	const bios = "size=1MiB,type=21686148-6449-6E6F-744E-656564454649\n"
	for _, c := range []struct {
		table      string
		code, want bool
	}{
		{"label: gpt\ntype=uefi", false, true},
		{"label: gpt\ntype=uefi", true, true},
		{"label: gpt\n" + bios + "type=uefi", false, true},
		{"label: gpt\n" + bios + "type=uefi", true, false},
		{"label: gpt\ntype=uefi,attrs=LegacyBIOSBootable", true, false},
		{"label: gpt\ntype=linux", false, false},
		{"label: dos\ntype=ef", false, true},
		{"label: dos\ntype=ef", true, false},
	} {
		disk := filepath.Join(t.TempDir(), "disk")
		write(t, disk, string(make([]byte, 8<<20)))
		tool(t, c.table+"\n", "sfdisk", disk)
		sectors, err := os.ReadFile(disk)
		if err != nil {
			t.Fatal(err)
		}
		if c.code {
			sectors[0] = 0xeb
		}
		if got := needsUEFI(sectors); got != c.want {
			t.Errorf("%+v: needsUEFI = %t, want %t", c, got, c.want)
		}
	}
	if _, err := findFirmware(t.TempDir()); err == nil || !strings.Contains(err.Error(), "install ovmf") {
		t.Errorf("without firmware, findFirmware returned %v, want advice to install ovmf", err)
	}
}

// A disk's size is the requested size or the image's size, whichever is larger. When the workload's
// image changes, the disk must keep its original base image. This includes a disk that an earlier
// version of infra-vm created.
func TestOverlay(t *testing.T) {
	image := filepath.Join(t.TempDir(), "image")
	tool(t, "", "qemu-img", "create", "-f", "qcow2", image, "8M")
	for requested, want := range map[int64]int64{1 << 20: 8 << 20, 9 << 20: 9 << 20} {
		dir := t.TempDir()
		for _, m := range []Machine{{Image: image, Disk: requested}, {Image: "other", Disk: 1 << 30}} {
			if err := m.makeDisk(t.Context(), dir); err != nil {
				t.Fatal(err)
			}
			info := tool(t, "", "qemu-img", "info", filepath.Join(dir, overlayDisk))
			if base, err := os.Readlink(filepath.Join(dir, baseLink)); err != nil || base != image || !strings.Contains(info, fmt.Sprintf("(%d bytes)", want)) {
				t.Errorf("%+v: base = %s, %v, want %s and a size of %d bytes: %s", m, base, err, image, want, info)
			}
			if err := os.Remove(filepath.Join(dir, baseLink)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestQEMUIsFoundUnderRedHatsName(t *testing.T) {
	dir := t.TempDir()
	program, err := findProgram(emulator)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(program, filepath.Join(dir, "qemu-kvm")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	if _, err := Probe(t.Context(), Config{}); err != nil {
		t.Error(err)
	}
}
