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

// OpenSSH is how people reach a guest: with a configuration in which it is called "guest".
type OpenSSH struct{ config string }

// OpenSSH lets in as user whoever has the certificate that change makes of the usual one;
// nil: as it is.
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

// Command is ssh, scp or sftp with arguments. A program that is missing fails the test
// when it is run: the package is openssh-client.
func (o *OpenSSH) Command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, append([]string{"-F", o.config}, args...)...)
	cmd.Env = append(os.Environ(), "SSH_AUTH_SOCK=")
	return cmd
}
