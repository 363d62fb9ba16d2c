package agent

import (
	"os"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/account"
	"socialweb.computer/infra-apiserver/internal/guest/authorized"
	"socialweb.computer/infra-apiserver/internal/guest/openssh"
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
	if a.instance != nil {
		lines = append(lines, a.instance.configuration.SSHAuthorizedKeys...)
	}
	return lines
}

// authorities returns the seed's lines for the contract's certificate authority. They apply to every
// user, because the holder of such a certificate can already log in as root.
func (a *Agent) authorities() []string {
	return slices.DeleteFunc(strings.Split(strings.Join(a.providerKeys(), "\n"), "\n"), func(line string) bool {
		return !strings.HasPrefix(line, "cert-authority,principals=")
	})
}

// usesOpenSSH reports whether the image's sshd serves logins.
func (a *Agent) usesOpenSSH() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.System && (a.instance == nil || a.instance.Version != firstRelease) && openssh.Installed()
}

// keys returns the lines that admit a user to the agent's own server. The user's own keys do not count
// if sshd serves logins, because they would bypass its configuration.
func (a *Agent) keys(user *account.Account) []authorized.Line {
	var text []string
	switch {
	case user.Name == "root":
		text = a.rootKeys()
	case user.CanLogIn():
		text = a.authorities()
	}
	if own, err := os.ReadFile(user.AuthorizedKeys()); err == nil && !a.usesOpenSSH() {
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
