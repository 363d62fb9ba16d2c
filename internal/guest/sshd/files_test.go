//go:build linux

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

// scp and sftp upload and download files without changing them.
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
	run("scp", "", "-rpO", "tree", "guest:old") // -O uses the legacy protocol, which runs the guest's scp
	if out := run("ssh", "", "guest", "stat -c '%a %s' 'tree/deep/a file' 'old/deep/a file'"); strings.Count(out, "640 5242883\n") != 2 {
		t.Errorf("stat printed %q, want mode 640 and 5242883 bytes for both copies", out)
	}
	out := run("sftp", "cd tree\nrename deep shallow\nln -s shallow link\nls -l\nget -R link back\nmkdir /tmp/x\nrmdir /tmp/x\n", "-b", "-", "guest")
	if !strings.Contains(out, "shallow") {
		t.Errorf("sftp printed %q, want the renamed directory", out)
	}
	if back, err := os.ReadFile(filepath.Join(dir, "back", "a file")); err != nil || !bytes.Equal(back, content) {
		t.Errorf("downloaded %d bytes (error %v), want the uploaded content", len(back), err)
	}
}

// Local and remote port forwarding both work, and propagate EOF.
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
				request, _ := io.ReadAll(conn)
				_, _ = conn.Write(bytes.ToUpper(request))
				_ = conn.Close()
			}()
		}
	}()
	cmd := client.Command("ssh", "-W", echo.Addr().String(), "guest")
	cmd.Stdin = strings.NewReader("hello")
	if out, err := cmd.Output(); err != nil || string(out) != "HELLO" {
		t.Errorf("ssh -W printed %q, %v, want HELLO", out, err)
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
				defer conn.Close() //nolint:errcheck // the response has been read
				if _, err := conn.Write([]byte("hello")); err != nil {
					return err
				}
				if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
					return err
				}
				if response, err := io.ReadAll(conn); err != nil || string(response) != "HELLO" {
					t.Errorf("response = %q, %v, want HELLO", response, err)
				}
				return nil
			})
			_ = cmd.Process.Kill()
			_ = cmd.Wait() // it was killed
			if way == "-R" {
				testwait.Until(t, "the port is released", func() error {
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
