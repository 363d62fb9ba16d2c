package kubectlinfra

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
)

// loginAlias is the name of the guest in a login's known_hosts file.
const loginAlias = "guest"

// sshLogin is a temporary directory with a new key, its certificate and the guest's host keys.
type sshLogin struct {
	*client.SSHAccess
	dir   string
	files loginFiles
	// created is when the certificate was received.
	created time.Time
	// useAgent makes the user's SSH agent available, which agent forwarding requires.
	useAgent bool
}

// newSSHLogin prepares a login to the guest of a contract. The caller must close it.
func newSSHLogin(ctx context.Context, c *client.Client, g client.GuestRef) (*sshLogin, error) {
	private, public, err := client.GenerateSSHKey()
	if err != nil {
		return nil, err
	}
	a, err := c.SSHAccess(ctx, g, public)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "kubectl-infra-")
	if err != nil {
		return nil, err
	}
	l := &sshLogin{SSHAccess: a, dir: dir, created: time.Now(), files: loginFiles{
		key: filepath.Join(dir, "key"), certificate: filepath.Join(dir, "key-cert.pub"), knownHosts: filepath.Join(dir, "known_hosts"),
	}}
	err = errors.Join(
		os.WriteFile(l.files.key, private, 0o600),
		os.WriteFile(l.files.certificate, []byte(a.Certificate), 0o600),
		os.WriteFile(l.files.knownHosts, a.KnownHosts(loginAlias), 0o600),
	)
	if err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

func (l *sshLogin) close() error { return os.RemoveAll(l.dir) }

// options returns the options for ssh, scp and sftp. The user's own configuration still applies to
// the route, such as ProxyJump. Connections are not shared, because guests can have the same address.
func (l *sshLogin) options() []string {
	settings := append(sshSettings(l.SSHAccess, loginAlias, l.files), "IdentitiesOnly=yes", "ControlPath=none", "LogLevel=ERROR")
	if !l.useAgent {
		settings = append(settings, "IdentityAgent=none")
	}
	var options []string
	for _, s := range settings {
		options = append(options, "-o", s)
	}
	return options
}
