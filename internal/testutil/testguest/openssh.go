package testguest

import (
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/ssh"
)

// OpenSSH runs the OpenSSH client programs with a configuration in which the guest's host name is
// "guest".
type OpenSSH struct{ config string }

// OpenSSH returns a client that logs in as user. If change is not nil, it can modify the client's
// certificate.
func (g *Guest) OpenSSH(t testing.TB, user string, change func(*ssh.Certificate)) *OpenSSH {
	t.Helper()
	key, private := NewKeyPair(t)
	signer := g.Certify(t, key, change)
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		t.Fatal(err)
	}
	host, port, err := net.SplitHostPort(g.Address)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, content := range map[string]string{
		"key":          string(pem.EncodeToMemory(block)),
		"key-cert.pub": string(ssh.MarshalAuthorizedKey(signer.PublicKey())),
		"known_hosts":  "guest " + g.HostKey(t) + "\n",
		"config": fmt.Sprintf("Host guest\n HostName %s\n Port %s\n User %s\n HostKeyAlias guest\n IdentityFile %s/key\n UserKnownHostsFile %s/known_hosts\n"+
			" GlobalKnownHostsFile none\n IdentitiesOnly yes\n BatchMode yes\n LogLevel ERROR\n", host, port, user, dir, dir),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return &OpenSSH{filepath.Join(dir, "config")}
}

// Command returns a command that runs ssh, scp or sftp. Running it fails unless the package
// openssh-client is installed.
func (o *OpenSSH) Command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, append([]string{"-F", o.config}, args...)...)
	cmd.Env = append(os.Environ(), "SSH_AUTH_SOCK=")
	return cmd
}
