//go:build linux

package agent

import (
	"context"
	"crypto/ed25519"
	"errors"
	"net"
	"strconv"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// warmUpTime limits the duration of warmUp. If warmUp fails, the only effect is a slower first
// login.
const warmUpTime = 3 * time.Minute

// warmUp logs in to a pooled guest before the guest has a tenant, so that the tenant's first login
// is fast. These logins load the required programs from the disk. If the CPU is emulated, they also
// make the emulator translate those programs.
//
// warmUp also keeps root's systemd user manager running. Otherwise logind would start the manager
// at each login and stop it at each logout.
func (a *Agent) warmUp(ctx context.Context, port int, hostKey ssh.PublicKey) error {
	ctx, cancel := context.WithTimeout(ctx, warmUpTime)
	defer cancel()
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return err
	}
	key, err := ssh.NewSignerFromKey(private)
	if err != nil {
		return err
	}
	a.setWarmUpKey(string(ssh.MarshalAuthorizedKey(key.PublicKey())))
	defer a.setWarmUpKey("")
	config := ssh.ClientConfig{User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(key)}, HostKeyCallback: ssh.FixedHostKey(hostKey)}
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	var errs []error
	if a.usesOpenSSH() {
		errs = append(errs, runOnce(ctx, address, config, "loginctl enable-linger root"))
	}
	config.ClientVersion = guest.ClientVersionPrefix + "warm-up"
	return errors.Join(append(errs, runOnce(ctx, address, config, "infra-guest status"))...)
}

func (a *Agent) setWarmUpKey(line string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.warmUpKey = line
}

// runOnce logs in and runs a command.
func runOnce(ctx context.Context, address string, config ssh.ClientConfig, command string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // the command has its own result
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	c, channels, requests, err := ssh.NewClientConn(conn, address, &config)
	if err != nil {
		return err
	}
	session, err := ssh.NewClient(c, channels, requests).NewSession()
	if err != nil {
		return err
	}
	return session.Run(command)
}
