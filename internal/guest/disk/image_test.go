//go:build linux && e2e

package disk

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// WriteImage converts each supported format to a raw disk of the requested size. A second call
// preserves the guest's changes.
func TestWriteImage(t *testing.T) {
	t.Parallel()
	content := append(bytes.Repeat([]byte("disk"), 1<<18), make([]byte, 1<<20)...)
	raw := filepath.Join(t.TempDir(), "raw")
	if err := os.WriteFile(raw, content, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, options := range map[string][]string{"raw": {"-O", "raw"}, "qcow2": {"-O", "qcow2"}, "compressed": {"-O", "qcow2", "-c"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, volume := t.TempDir(), t.TempDir()
			if out, err := exec.CommandContext(t.Context(), "qemu-img", append(append([]string{"convert", "-f", "raw"}, options...), raw, from+"/disk")...).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			write(t, volume+"/disk.img.new", "of an earlier attempt", 0o600)
			if err := WriteImage(from, volume, 5<<20); err != nil {
				t.Fatal(err)
			}
			if got := read(t, volume+"/disk.img"); got != string(content)+string(make([]byte, 3<<20)) {
				t.Errorf("the disk has %d bytes with unexpected content, want the image padded to 5 MiB", len(got))
			}
			write(t, volume+"/disk.img", "changed", 0o600)
			if err := WriteImage(from, volume, 5<<20); err != nil {
				t.Fatal(err)
			}
			if got := read(t, volume+"/disk.img"); got != "changed" {
				t.Errorf("the disk was recreated with %d bytes, want the guest's change to be preserved", len(got))
			}
		})
	}
}

// WriteImage rejects a directory that lacks the layout of a KubeVirt containerDisk. It also rejects
// an image that has a backing file, because such an image could expose another file in the
// container.
func TestWriteImageRefused(t *testing.T) {
	t.Parallel()
	overlay := func(t *testing.T, dir string) {
		t.Helper()
		write(t, filepath.Dir(dir)+"/secret", strings.Repeat("secret", 1000), 0o600)
		if out, err := exec.CommandContext(t.Context(), "qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", filepath.Dir(dir)+"/secret", dir+"/disk").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	for want, prepare := range map[string]func(t *testing.T, dir string){
		"not a containerDisk": func(t *testing.T, dir string) {
			t.Helper()
			write(t, dir+"/a", "a", 0o600)
			write(t, dir+"/b", "b", 0o600)
		},
		"unsupported backing file": overlay,
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			from, volume := filepath.Join(t.TempDir(), "disk"), t.TempDir()
			if err := os.Mkdir(from, 0o700); err != nil {
				t.Fatal(err)
			}
			prepare(t, from)
			if err := WriteImage(from, volume, 1<<20); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("WriteImage() error = %v, want %q", err, want)
			}
			if _, err := os.Lstat(volume + "/disk.img"); err == nil {
				t.Error("disk.img exists, want no disk after an error")
			}
		})
	}
}
