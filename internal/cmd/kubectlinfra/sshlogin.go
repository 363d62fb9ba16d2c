package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
	"socialweb.computer/infra-apiserver/internal/util/openssh"
)

// connectTimeout limits how long OpenSSH waits for a guest to answer.
const connectTimeout = 15 * time.Second

// sshFailed is the exit code of ssh when the connection fails.
const sshFailed = 255

// loginAlias is the name of the guest in a login's known_hosts file.
const loginAlias = "guest"

// loginFiles are the paths of the files that OpenSSH reads for one login.
type loginFiles struct{ key, certificate, knownHosts string }

// sshLogin is a temporary directory with a new key, its certificate and the guest's host keys.
type sshLogin struct {
	*guestaccess.SSHAccess
	guest client.GuestRef
	dir   string
	files loginFiles
	// created is when the certificate was received.
	created time.Time
	// useAgent makes the user's SSH agent available, which agent forwarding requires.
	useAgent bool
	// proxied is true if the user's configuration reaches the guest through a jump host or another proxy.
	proxied bool
	// socket is nil if OpenSSH connects to the guest directly.
	socket *guestSocket
}

// newSSHLogin prepares a login to the guest of a contract. The caller must close it.
func newSSHLogin(ctx context.Context, c *client.Client, g client.GuestRef) (*sshLogin, error) {
	private, public, err := authorizedkey.Generate()
	if err != nil {
		return nil, err
	}
	a, err := guestaccess.RequestSSHAccess(ctx, c, g, public)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "kubectl-infra-")
	if err != nil {
		return nil, err
	}
	l := &sshLogin{SSHAccess: a, guest: g, dir: dir, created: time.Now(), files: loginFiles{
		key: filepath.Join(dir, "key"), certificate: filepath.Join(dir, "key-cert.pub"), knownHosts: filepath.Join(dir, "known_hosts"),
	}}
	err = errors.Join(
		os.WriteFile(l.files.key, private, 0o600),
		os.WriteFile(l.files.certificate, []byte(a.Certificate), 0o600),
		os.WriteFile(l.files.knownHosts, a.KnownHosts(loginAlias), 0o600),
	)
	if err == nil && a.Dial != nil {
		l.socket, err = listenForGuest(ctx, dir, a)
	}
	if err != nil {
		return nil, errors.Join(err, l.close())
	}
	if l.socket == nil {
		l.proxied = openssh.Resolve(ctx, append(l.options(), "--", l.Address)...).UsesProxy()
	}
	return l, nil
}

func (l *sshLogin) close() error {
	if l.socket != nil {
		l.socket.close()
	}
	return os.RemoveAll(l.dir)
}

// serverFailure returns why the server has not connected OpenSSH to the guest, or nil.
func (l *sshLogin) serverFailure() error {
	if l.socket == nil || l.socket.failure.Load() == nil {
		return nil
	}
	return &exit{code: sshFailed, err: *l.socket.failure.Load()}
}

// options returns the options for ssh, scp and sftp. The user's own settings for reaching a host,
// such as ProxyJump, still apply. Connection sharing is disabled. Different guests can have the
// same address, so a shared connection could lead to the wrong guest.
func (l *sshLogin) options() []string {
	settings := append(sshSettings(l.SSHAccess, loginAlias, l.files, l.proxied), "IdentitiesOnly=yes", "ControlPath=none", "LogLevel=ERROR")
	// The user's settings for all hosts must neither change a command or its output, nor give the guest a forward.
	settings = append(settings, "RemoteCommand=none", "RequestTTY=auto", "PermitLocalCommand=no", "ClearAllForwardings=yes")
	if !l.useAgent {
		settings = append(settings, "IdentityAgent=none")
	}
	if l.socket != nil {
		settings = append(settings, l.socket.setting, "ProxyUseFdpass=no")
	}
	var options []string
	for _, s := range settings {
		options = append(options, "-o", s)
	}
	return options
}

// sshSettings returns the ssh_config settings for a login, each as KEYWORD=VALUE. Host keys are
// listed under an alias because the address and port may later belong to another guest.
func sshSettings(a *guestaccess.SSHAccess, alias string, files loginFiles, proxied bool) []string {
	timeout := connectTimeout
	if proxied { // The proxy may ask for a passphrase.
		timeout = openssh.LoginTimeout
	}
	return []string{
		"Port=" + strconv.Itoa(int(a.Port)), "User=" + a.User,
		"IdentityFile=" + configPath(files.key), "CertificateFile=" + configPath(files.certificate),
		"PubkeyAuthentication=yes", "PreferredAuthentications=publickey", "AddKeysToAgent=no",
		"HostKeyAlias=" + alias, "UserKnownHostsFile=" + configPath(files.knownHosts), "GlobalKnownHostsFile=/dev/null",
		"StrictHostKeyChecking=yes", "CheckHostIP=no", "UpdateHostKeys=no", "VerifyHostKeyDNS=no",
		// The guest may run on a stranger's machine, so forwarding must stay off even if the user's
		// configuration enables it for all hosts.
		"ForwardAgent=no", "ForwardX11=no", "Tunnel=no",
		// ConnectTimeout also limits the wait for the SSH banner, so ssh does not hang if the guest
		// is frozen.
		"ConnectTimeout=" + strconv.Itoa(int(timeout.Seconds())), "ServerAliveInterval=15", "ServerAliveCountMax=4",
	}
}

// configPath quotes a path for a setting in which OpenSSH expands % tokens.
func configPath(path string) string {
	return `"` + strings.NewReplacer("%", "%%", `"`, `\"`).Replace(path) + `"`
}

// withLogin prepares a login to the guest that the arguments refer to, and passes the login to the
// given function. The first argument can start with USER@.
func (f *factory) withLogin(ctx context.Context, args []string, do func(*sshLogin) error) error {
	user, name := guestaccess.CutUser(args[0])
	c, g, err := f.guest(ctx, append([]string{name}, args[1:]...))
	if err != nil {
		return err
	}
	if declared, ok := g.(client.DeclaredGuest); ok && !declared.Exists() {
		return fmt.Errorf("%w; to run a command, put -- before it", client.NoSuchContract(declared.Deployment, strconv.Quote(declared.Contract)))
	}
	return loggedIn(ctx, c, f.addressed(ctx, c, g, false), func(l *sshLogin) error {
		l.User = cmp.Or(user, l.User)
		if l.Notice != "" {
			fmt.Fprintf(f.warnings, "Warning: %s: %s\n", g, l.Notice)
		}
		return do(l)
	})
}

func loggedIn(ctx context.Context, c *client.Client, g client.GuestRef, do func(*sshLogin) error) error {
	l, err := newSSHLogin(ctx, c, g)
	if err != nil {
		return err
	}
	return errors.Join(l.explain(ctx, do(l)), l.close())
}

// run runs an OpenSSH program with these streams. If the program fails, the error contains its exit
// code.
func (s Streams) run(ctx context.Context, program string, args []string) error {
	cmd := exec.CommandContext(ctx, program, args...) //nolint:gosec // the program is ssh, scp or sftp, and untrusted arguments follow --
	cmd.Stdin, cmd.Stdout, cmd.Stderr = s.In, s.Out, s.Err
	err := cmd.Run()
	if ended := (*exec.ExitError)(nil); errors.As(err, &ended) {
		return &exit{code: max(ended.ExitCode(), 1), killed: !ended.Exited()}
	}
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("%s was not found on the PATH: install the OpenSSH client (openssh-client)", program)
	}
	return err
}
