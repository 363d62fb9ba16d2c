//go:build linux

package agent

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/account"
	"socialweb.computer/infra-apiserver/internal/guest/authorized"
	"socialweb.computer/infra-apiserver/internal/guest/openssh"
	"socialweb.computer/infra-apiserver/internal/guest/selinux"
)

// providerKeys returns a copy of the seed's authorized_keys lines.
func (a *Agent) providerKeys() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone([]string(a.Seed.PublicKeys))
}

// rootKeys returns the authorized_keys lines that the provider and the requester gave for root.
func (a *Agent) rootKeys() []string {
	lines := a.providerKeys()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.warmUpKey != "" {
		lines = append(lines, a.warmUpKey)
	}
	if a.instance != nil {
		lines = append(lines, a.instance.configuration.SSHAuthorizedKeys...)
	}
	return lines
}

// authorities returns the authorized_keys lines in the seed that name the contract's certificate
// authority. These lines apply to every user. That grants no extra access, because the holder of
// such a certificate can already log in as root.
func (a *Agent) authorities() []string {
	return slices.DeleteFunc(strings.Split(strings.Join(a.providerKeys(), "\n"), "\n"), func(line string) bool {
		return !strings.HasPrefix(line, "cert-authority,principals=")
	})
}

// usesOpenSSH reports whether the image's sshd_config applies to logins.
func (a *Agent) usesOpenSSH() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.System && (a.instance == nil || a.instance.Version != firstRelease) && openssh.Installed()
}

// sshdPolicy reports whether the agent's SSH server accepts the contract's keys, and whether it
// accepts the user's own keys. The policy applies to users other than root. If the image has
// OpenSSH, a login through the agent must not bypass the restrictions in sshd_config.
func (a *Agent) sshdPolicy(ctx context.Context, user *account.Account, client net.Addr) (contractKeys, ownKeys bool) {
	if !a.usesOpenSSH() {
		return true, true
	}
	if !selinux.Enforcing() || Maintenance() != "" {
		return true, false
	}
	ctx, cancel := context.WithTimeout(ctx, policyTime)
	defer cancel()
	contractKeys, ownKeys, err := a.openSSH.Admits(ctx, user, client.(*net.TCPAddr).IP)
	if err != nil {
		a.log.Error(err, "Failed to read sshd's settings, so only the contract's keys can log in; check the configuration with sshd -t")
		return true, false
	}
	return contractKeys, ownKeys
}

// policyTime limits how long a broken sshd can delay a login.
const policyTime = 5 * time.Second

// keys returns the authorized_keys lines with which a user can log in to the agent's own SSH
// server.
func (a *Agent) keys(ctx context.Context, user *account.Account, client net.Addr) []authorized.Line {
	contractKeys, ownKeys := a.sshdPolicy(ctx, user, client)
	var text []string
	switch {
	case user.Name == "root":
		text = a.rootKeys()
	case !contractKeys || !user.CanLogIn():
	case user.Name == a.openSSH.DefaultUser:
		text = a.rootKeys()
	default:
		text = a.authorities()
	}
	if own, err := os.ReadFile(user.AuthorizedKeys()); err == nil && ownKeys {
		text = append(text, string(own))
	}
	lines, problems := authorized.Parse(strings.Join(text, "\n"))
	for _, err := range problems {
		a.log.Info("Ignoring an unusable authorized key", "user", user.Name, "err", err)
	}
	return lines
}

// sftpCommand prefers OpenSSH's SFTP server, which supports more extensions than the agent's.
func sftpCommand() []string {
	for _, dir := range []string{"/usr/lib/openssh", "/usr/libexec/openssh", "/usr/lib/ssh", "/usr/libexec/ssh"} {
		if _, err := os.Stat(dir + "/sftp-server"); err == nil {
			return []string{dir + "/sftp-server"}
		}
	}
	return []string{guest.BinDir + "/infra-guest", "sftp-server"}
}
