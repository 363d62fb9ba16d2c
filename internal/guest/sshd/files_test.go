package sshd_test

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// scp and sftp bring files there and back as they are.
func TestFiles(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	client := g.OpenSSH(t, "root", nil)
	dir := t.TempDir()
	run := func(program, in string, args ...string) string {
		t.Helper()
		cmd := client.Command(program, args...)
		cmd.Dir, cmd.Stdin = dir, strings.NewReader(in)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %q: %v: %s", program, args, err, out)
		}
		return string(out)
	}
	content := make([]byte, 5<<20+3)
	for i := range content {
		content[i] = byte(rand.Uint32())
	}
	if err := os.MkdirAll(filepath.Join(dir, "tree", "deep"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "tree", "deep", "a file"), content, 0o640); err != nil {
		t.Fatal(err)
	}
	run("scp", "", "-rp", "tree", "guest:")
	run("scp", "", "-rpO", "tree", "guest:old") // by scp's own protocol, with the guest's scp
	if out := run("ssh", "", "guest", "stat -c '%a %s' 'tree/deep/a file' 'old/deep/a file'"); strings.Count(out, "640 5242883\n") != 2 {
		t.Errorf("in the guest: %q", out)
	}
	out := run("sftp", "cd tree\nrename deep shallow\nln -s shallow link\nls -l\nget -R link back\nmkdir /tmp/x\nrmdir /tmp/x\n", "-b", "-", "guest")
	if !strings.Contains(out, "shallow") {
		t.Errorf("sftp: %q", out)
	}
	if back, err := os.ReadFile(filepath.Join(dir, "back", "a file")); err != nil || !bytes.Equal(back, content) {
		t.Errorf("%d bytes came back, %v", len(back), err)
	}
}

// Ports are forwarded both ways. Each side hears when the other has said everything.
func TestForwarding(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	client := g.OpenSSH(t, "root", nil)
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = echo.Close() })
	go func() {
		for {
			conn, err := echo.Accept()
			if err != nil {
				return
			}
			go func() {
				said, _ := io.ReadAll(conn)
				_, _ = conn.Write(bytes.ToUpper(said))
				_ = conn.Close()
			}()
		}
	}()
	cmd := client.Command("ssh", "-W", echo.Addr().String(), "guest")
	cmd.Stdin = strings.NewReader("hello")
	if out, err := cmd.Output(); err != nil || string(out) != "HELLO" {
		t.Errorf("-W: %q, %v", out, err)
	}
	for _, way := range []string{"-L", "-R"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			address, err := testport.Free()
			if err != nil {
				t.Fatal(err)
			}
			cmd := client.Command("ssh", "-N", "-o", "ExitOnForwardFailure=yes", way, address+":"+echo.Addr().String(), "guest")
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			testwait.Until(t, "forwarded port", func() error {
				conn, err := net.Dial("tcp", address)
				if err != nil {
					return err
				}
				defer conn.Close() //nolint:errcheck // all was read
				if _, err := conn.Write([]byte("hello")); err != nil {
					return err
				}
				if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
					return err
				}
				if heard, err := io.ReadAll(conn); err != nil || string(heard) != "HELLO" {
					t.Errorf("heard %q, %v", heard, err)
				}
				return nil
			})
			_ = cmd.Process.Kill()
			_ = cmd.Wait() // it was killed
			if way == "-R" {
				testwait.Until(t, "port is given back", func() error {
					l, err := net.Listen("tcp", address)
					if err != nil {
						return err
					}
					return l.Close()
				})
			}
		})
	}
}
