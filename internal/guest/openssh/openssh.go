//go:build linux

// Package openssh passes the agent's SSH connections to the image's own sshd, so that sessions use PAM
// and follow the system's sshd_config. A copy of PAM in the agent would never be complete.
//
// User data must not be able to lock out the requester. The agent therefore serves the requester's
// connections itself, and the contract's keys can log in as root regardless of sshd_config.
package openssh

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/account"
	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

const (
	program = "/usr/sbin/sshd"
	// dir contains the generated configuration and the contract's public keys.
	dir = guest.RunDir + "/ssh"
	// identifyTime is how long the agent waits for a client's identification. Some clients send
	// nothing until the server has identified itself. The agent passes those clients to sshd after
	// this timeout.
	identifyTime = 2 * time.Second
)

// systemConfig returns the path of the image's sshd_config, or "" if there is none.
func systemConfig() string {
	for _, path := range []string{"/etc/ssh/sshd_config", "/usr/etc/ssh/sshd_config"} {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}

// Installed reports whether the system has OpenSSH's server.
func Installed() bool {
	_, err := os.Stat(program)
	return err == nil && systemConfig() != ""
}

// Server starts one sshd for each connection.
type Server struct {
	// HostKeyFile is the path of the guest's private Ed25519 key.
	HostKeyFile string
	// RootKeys and Authorities return the contract's authorized_keys lines for root and for every user.
	RootKeys, Authorities func() []string
	// DefaultUser is an additional user that can log in with RootKeys. It may be empty.
	DefaultUser string
	Processes   *process.Table

	last    atomic.Pointer[cachedSettings]
	writing sync.Mutex
	active  atomic.Int32
}

// Serve passes a connection to sshd, and returns when sshd has exited or ctx is canceled. Canceling
// ctx does not stop sshd.
//
// If the client is the requester or sshd_config is invalid, the agent must serve the connection
// itself. In that case, Serve returns false and consumes no data from the connection.
func (s *Server) Serve(ctx context.Context, conn *net.TCPConn) bool {
	if !forOpenSSH(conn) {
		return false
	}
	p, err := s.start(ctx, conn)
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to start sshd, so only the contract's keys can log in; check the configuration with sshd -t")
		return false
	}
	s.active.Add(1)
	go func() {
		<-p.Ended()
		s.active.Add(-1)
	}()
	select {
	case <-p.Ended():
	case <-ctx.Done():
	}
	return true
}

// Drain waits until every sshd has exited, or ctx ends.
func (s *Server) Drain(ctx context.Context) {
	for s.active.Load() > 0 && ctx.Err() == nil {
		time.Sleep(20 * time.Millisecond)
	}
}

// forOpenSSH reports whether sshd should serve a connection. It peeks at the client's SSH
// identification, and returns false for the requester's clients.
func forOpenSSH(conn *net.TCPConn) bool {
	raw, err := conn.SyscallConn()
	if err != nil || conn.SetReadDeadline(time.Now().Add(identifyTime)) != nil {
		return false
	}
	start, n := make([]byte, len(guest.ClientVersionPrefix)), 0
	err = raw.Read(func(fd uintptr) bool {
		var err error
		n, _, err = unix.Recvfrom(int(fd), start, unix.MSG_PEEK)
		return !errors.Is(err, unix.EAGAIN)
	})
	return errors.Is(err, os.ErrDeadlineExceeded) || err == nil && n > 0 && !bytes.Equal(start, []byte(guest.ClientVersionPrefix))
}

// makeDirs creates the directory for the generated files. It also creates /run/sshd, which systemd
// removes when the system's own SSH service stops.
func makeDirs() error {
	return errors.Join(os.MkdirAll("/run/sshd", 0o755), os.MkdirAll(dir, 0o755)) //nolint:gosec // sshd reads the keys as each user
}

// Admits reports whether sshd would allow a user to open an ordinary session with a public key. It
// also reports whether sshd would read the user's ~/.ssh/authorized_keys. When the agent has to
// serve a login in place of sshd, it uses these results to apply the same rules.
func (s *Server) Admits(ctx context.Context, user *account.Account, client net.IP) (admitted, ownKeys bool, err error) {
	if err := makeDirs(); err != nil {
		return false, false, err
	}
	effective, err := s.effective(ctx, user.Name, client)
	if err != nil {
		return false, false, err
	}
	groups, err := user.GroupNames()
	if err != nil {
		return false, false, err
	}
	admitted = effective.admits(user.Name, groups)
	return admitted, admitted && effective.has("authorizedkeysfile", ".ssh/authorized_keys", "%h/.ssh/authorized_keys"), nil
}

func (s *Server) start(ctx context.Context, conn *net.TCPConn) (*process.Process, error) {
	if err := makeDirs(); err != nil {
		return nil, err
	}
	effective, err := s.effective(ctx, "root", conn.RemoteAddr().(*net.TCPAddr).IP)
	if err != nil {
		return nil, err
	}
	_, err = os.Stat("/etc/pam.d/sshd")
	files := configure(effective, systemConfig(), s.HostKeyFile, err == nil)
	files[rootKeysFile], files[authoritiesFile] = strings.Join(s.RootKeys(), "\n"), strings.Join(s.Authorities(), "\n")
	if s.DefaultUser != "" {
		files[keysPrefix+s.DefaultUser] = files[rootKeysFile]
	}
	if err := s.write(files); err != nil {
		return nil, err
	}
	socket, err := conn.File()
	if err != nil {
		return nil, err
	}
	defer socket.Close() //nolint:errcheck // sshd has its own descriptor
	return s.Processes.Start(&exec.Cmd{
		Path: program, Args: []string{program, "-i", "-f", filepath.Join(dir, configFile)}, Env: []string{"PATH=" + guest.Path}, Dir: "/",
		Stdin: socket, Stdout: socket, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	})
}

func (s *Server) write(files map[string]string) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	for name, content := range files {
		path, data := filepath.Join(dir, name), []byte(content+"\n")
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, data) {
			continue
		}
		if err := atomicfile.Write(path, data, 0o644); err != nil {
			return err
		}
	}
	return nil
}
