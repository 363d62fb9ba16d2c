//go:build linux

package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func write(t *testing.T, path, content string, mode fs.FileMode) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.WriteFile(path, []byte(content), 0o600), os.Chmod(path, mode)); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// Fill copies the image with its modes, links and times. A second call preserves the guest's
// changes.
func TestFill(t *testing.T) {
	root, disk := t.TempDir(), t.TempDir()
	write(t, root+"/usr/bin/sudo", "program", 0o755|fs.ModeSetuid)
	write(t, root+"/etc/passwd", "root", 0o644)
	write(t, root+"/proc/1", "no", 0o644)
	old := time.Unix(1e9, 0)
	if err := errors.Join(
		os.Link(root+"/usr/bin/sudo", root+"/usr/bin/sudoedit"),
		os.Symlink("/usr/bin", filepath.Join(root, "bin")), os.Symlink("/nowhere", root+"/usr/link"),
		os.Chtimes(root+"/etc/passwd", old, old),
	); err != nil {
		t.Fatal(err)
	}
	write(t, disk+"/etc/half", "of an earlier attempt", 0o644)
	if err := Fill(root, disk, false); err != nil {
		t.Fatal(err)
	}
	for _, name := range Dirs {
		if info, err := os.Stat(filepath.Join(disk, name)); err != nil || !info.IsDir() {
			t.Errorf("%s is not a directory on the disk: %v", name, err)
		}
	}
	sudo, err := os.Stat(disk + "/bin/sudo")
	if err != nil {
		t.Fatal(err)
	}
	edit, err := os.Stat(disk + "/usr/bin/sudoedit")
	if err != nil || sudo.Mode() != 0o755|fs.ModeSetuid || !os.SameFile(sudo, edit) {
		t.Errorf("sudo has mode %s (error %v), want a setuid file that is hard-linked to sudoedit", sudo.Mode(), err)
	}
	if link, err := os.Readlink(disk + "/usr/link"); link != "/nowhere" {
		t.Errorf("link target = %q, %v, want /nowhere", link, err)
	}
	if info, err := os.Stat(disk + "/etc/passwd"); err != nil || !info.ModTime().Equal(old) {
		t.Errorf("etc/passwd did not keep its modification time (error %v)", err)
	}
	for _, name := range []string{"etc/half", "proc"} {
		if _, err := os.Stat(filepath.Join(disk, name)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("stat %s returned %v, want fs.ErrNotExist", name, err)
		}
	}

	write(t, disk+"/etc/passwd", "root and alice", 0o644)
	if err := Fill(root, disk, false); err != nil {
		t.Fatal(err)
	}
	if got := read(t, disk+"/etc/passwd"); got != "root and alice" {
		t.Errorf("etc/passwd = %q, want the guest's change to be preserved", got)
	}
}
